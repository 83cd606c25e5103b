// The model of a single key with revisions.
package main

import (
	"encoding/json"
	"math"

	"github.com/anishathalye/porcupine"
)

var registerModel = (&porcupine.NondeterministicModel{Init: func() []any { return []any{register{}} }, Step: step}).ToModel()

type result struct {
	Type     string `json:"type"`
	Value    string `json:"value"`
	Revision uint64 `json:"revision"`
	Existed  *bool  `json:"existed"`
}

// The state of a register. After a change without an answer, nobody knows the revision: it is 0, and above `last`.
type register struct {
	isPresent bool
	value     string
	revision  uint64
	last      uint64
}

// Whether the register can have this revision.
func (r register) canHave(revision uint64) bool {
	return r.isPresent && (r.revision == revision || (r.revision == 0 && revision > r.last))
}

func (r register) fits(expected uint64) bool {
	if expected == 0 {
		return !r.isPresent
	}
	return r.canHave(expected)
}

func changed(before register, in call, revision uint64) register {
	last := max(before.last, revision)
	if in.Kind == "delete" {
		return register{last: last}
	}
	return register{isPresent: true, value: in.Value, revision: revision, last: last}
}

func step(state, input, output any) []any {
	before, in := state.(register), input.(call)
	if in.Status == "info" {
		if in.Kind == "read" || (in.Kind == "cas" && !before.fits(in.Expected)) {
			return []any{before}
		}
		return []any{before, changed(before, in, 0)}
	}
	out := output.(result)
	switch out.Type {
	case "absent":
		if !before.isPresent {
			return []any{before}
		}
	case "present":
		if before.value == out.Value && before.canHave(out.Revision) {
			return []any{register{true, out.Value, out.Revision, out.Revision}}
		}
	case "conflict":
		if out.Revision == 0 && !before.isPresent && in.Expected != 0 {
			return []any{before}
		}
		if out.Revision != in.Expected && before.canHave(out.Revision) {
			return []any{register{true, before.value, out.Revision, out.Revision}}
		}
	case "deleted":
		if out.Existed != nil && !*out.Existed {
			if !before.isPresent {
				return []any{before}
			}
			return nil
		}
		if before.isPresent && out.Revision > before.last {
			return []any{changed(before, in, out.Revision)}
		}
	case "written":
		if out.Revision > before.last && (in.Kind != "cas" || before.fits(in.Expected)) {
			return []any{changed(before, in, out.Revision)}
		}
	}
	return nil
}

func registersByKey(calls []call) (map[string][]porcupine.Operation, error) {
	keys := map[string][]porcupine.Operation{}
	for _, in := range calls {
		var out result
		if in.Status == "fail" {
			continue
		}
		if in.Status == "info" {
			in.End = math.MaxInt64
		} else if err := json.Unmarshal(in.Result, &out); err != nil {
			return nil, err
		}
		keys[in.Key] = append(keys[in.Key], porcupine.Operation{
			ClientId: in.Client, Input: in, Call: in.Start, Output: out, Return: in.End,
		})
	}
	return keys, nil
}
