// Checks histories with Porcupine, a linearizability checker that does not belong to Troupe.
// README.md describes the files. Usage: go run . FILE…
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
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
	Reads    store           `json:"reads"`
	Writes   store           `json:"writes"`
}

func read(path string) ([]call, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var calls []call
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var in call
		if err := json.Unmarshal(lines.Bytes(), &in); err != nil {
			return nil, err
		}
		calls = append(calls, in)
	}
	return calls, lines.Err()
}

// Returns the model of a file, and the parts of its history that are independent of each other.
func load(path string) (porcupine.Model, map[string][]porcupine.Operation, error) {
	calls, err := read(path)
	if err != nil {
		return porcupine.Model{}, nil, err
	}
	if len(calls) > 0 && calls[0].Kind == "transaction" {
		return transactionModel, transactionsByGroup(calls), nil
	}
	keys, err := registersByKey(calls)
	return registerModel, keys, err
}

func main() {
	failed := len(os.Args) < 2
	for _, path := range os.Args[1:] {
		model, parts, err := load(path)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		calls := 0
		for key, operations := range parts {
			calls += len(operations)
			verdict := porcupine.CheckOperationsTimeout(model, operations, time.Minute)
			if verdict != porcupine.Ok {
				failed = true
				fmt.Printf("%s: %s is %s\n", path, key, verdict)
			}
		}
		fmt.Printf("%s: %d calls in %d independent parts checked\n", path, calls, len(parts))
	}
	if failed {
		os.Exit(1)
	}
}
