// Checks histories of registers with Porcupine, a linearizability checker that does not belong to Troupe.
// README.md describes the files. Usage: go run . FILE…
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// A call, as a line of the file has it.
type call struct {
	Client   int             `json:"p"`
	Kind     string          `json:"f"`
	Key      string          `json:"k"`
	Value    string          `json:"v"`
	Expected uint64          `json:"v2"`
	Start    int64           `json:"t0"`
	End      int64           `json:"t1"`
	Status   string          `json:"s"`
	Result   json.RawMessage `json:"r"`
}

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

func read(path string) (map[string][]porcupine.Operation, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	keys := map[string][]porcupine.Operation{}
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var in call
		if err := json.Unmarshal(lines.Bytes(), &in); err != nil {
			return nil, err
		}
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
	return keys, lines.Err()
}

func main() {
	model := porcupine.NondeterministicModel{Init: func() []any { return []any{register{}} }, Step: step}
	failed := len(os.Args) < 2
	for _, path := range os.Args[1:] {
		keys, err := read(path)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		calls := 0
		for key, operations := range keys {
			calls += len(operations)
			verdict := porcupine.CheckOperationsTimeout(model.ToModel(), operations, time.Minute)
			if verdict != porcupine.Ok {
				failed = true
				fmt.Printf("%s: %s is %s\n", path, key, verdict)
			}
		}
		fmt.Printf("%s: %d calls on %d keys checked\n", path, calls, len(keys))
	}
	if failed {
		os.Exit(1)
	}
}
