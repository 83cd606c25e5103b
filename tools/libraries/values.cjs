/** An instance of each value class, by its name in the guide. */

const bson = require('bson')
const immutable = require('immutable')
const luxon = require('luxon')
const mongoose = require('mongoose')
const { DataTypes, Sequelize } = require('sequelize')

const DAY = '2026-01-02'

exports.VALUES = {
  'bson `ObjectId`': new bson.ObjectId(),
  'bson `Decimal128`': new bson.Decimal128('1.5'),
  'bson `UUID`': new bson.UUID(),
  'bson `Binary`': new bson.Binary(Buffer.of(1)),
  'bson `Long`': bson.Long.fromInt(7),
  dayjs: require('dayjs')(DAY),
  moment: require('moment')(DAY),
  'luxon `DateTime`': luxon.DateTime.fromISO(DAY),
  'luxon `Duration`': luxon.Duration.fromMillis(5),
  '@js-temporal/polyfill': require('@js-temporal/polyfill').Temporal.PlainDate.from(DAY),
  'temporal-polyfill': require('temporal-polyfill').Temporal.PlainDate.from(DAY),
  'js-joda': require('@js-joda/core').LocalDate.parse(DAY),
  'date-fns `TZDate`': new (require('@date-fns/tz').TZDate)(0, 'Asia/Tokyo'),
  'decimal.js': new (require('decimal.js'))('1.5'),
  'big.js': require('big.js')('1.5'),
  'bignumber.js': new (require('bignumber.js'))('1.5'),
  'bn.js': new (require('bn.js'))(7),
  long: require('long').fromInt(7),
  'fraction.js': new (require('fraction.js'))(1, 3),
  'currency.js': require('currency.js')(1.5),
  'dinero.js': require('dinero.js').dinero({ amount: 150, currency: require('dinero.js/currencies').EUR }),
  'Immutable `Map`': immutable.Map({ a: 1 }),
  'Immutable `List`': immutable.List([1]),
  'mongoose documents': new (mongoose.model('User', new mongoose.Schema({ name: String })))({ name: 'ann' }),
  'Sequelize instances': new Sequelize({ dialect: 'postgres' })
    .define('User', { name: DataTypes.TEXT })
    .build({ name: 'ann' }),
  semver: require('semver').parse('1.2.3'),
  'ipaddr.js': require('ipaddr.js').parse('127.0.0.1'),
  'libphonenumber-js': require('libphonenumber-js').parsePhoneNumber('+12025550100'),
  '`URL`': new URL('a:b'),
}
