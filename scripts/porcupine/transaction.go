// The model of several keys, which transactions read and write.
package main

import (
	"maps"
	"math"
	"slices"

	"github.com/anishathalye/porcupine"
)

// The values of keys. An absent key has no entry.
type store = map[string]string

// A history is strictly serializable if it is linearizable with each transaction as one operation.
var transactionModel = porcupine.Model{
	Init: func() any { return store{} },
	Step: func(state, input, _ any) (bool, any) {
		before, in := state.(store), input.(call)
		for key, value := range in.Reads {
			if before[key] != value {
				return false, before
			}
		}
		if len(in.Writes) == 0 {
			return true, before
		}
		after := maps.Clone(before)
		maps.Copy(after, in.Writes)
		return true, after
	},
	Equal: func(one, other any) bool { return maps.Equal(one.(store), other.(store)) },
}

// Returns the transactions that have succeeded, and those of unknown outcome whose writes they have read, directly or
// not. Values are unique, so these have happened. The others may never have happened, and no read needs them.
func happened(calls []call) []call {
	type write struct{ key, value string }
	unknown, isTaken := map[write]int{}, map[int]bool{}
	var found []call
	for at, in := range calls {
		if in.Status == "ok" {
			found = append(found, in)
		} else if in.Status == "info" {
			for key, value := range in.Writes {
				unknown[write{key, value}] = at
			}
		}
	}
	for next := 0; next < len(found); next++ {
		for key, value := range found[next].Reads {
			if at, isUnknown := unknown[write{key, value}]; isUnknown && !isTaken[at] {
				isTaken[at] = true
				found = append(found, calls[at])
			}
		}
	}
	return found
}

func keysOf(in call) []string {
	return slices.AppendSeq(slices.Collect(maps.Keys(in.Reads)), maps.Keys(in.Writes))
}

// Divides transactions into groups that share no key, and names each group after one of its keys.
func transactionsByGroup(calls []call) map[string][]porcupine.Operation {
	calls = slices.DeleteFunc(happened(calls), func(in call) bool { return len(keysOf(in)) == 0 })
	parent := map[string]string{}
	root := func(key string) string {
		for parent[key] != "" {
			key = parent[key]
		}
		return key
	}
	for _, in := range calls {
		keys := keysOf(in)
		for _, key := range keys {
			if one, other := root(keys[0]), root(key); one != other {
				parent[max(one, other)] = min(one, other)
			}
		}
	}
	groups := map[string][]porcupine.Operation{}
	for _, in := range calls {
		if in.Status == "info" {
			in.End = math.MaxInt64
		}
		name := root(keysOf(in)[0])
		groups[name] = append(groups[name], porcupine.Operation{Input: in, Call: in.Start, Return: in.End})
	}
	return groups
}
