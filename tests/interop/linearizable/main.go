// Checks with porcupine whether a history of operations on registers is linearizable: whether there is one order in which each
// operation could have taken effect at one moment between its call and its return.
//
// Standard input has one operation a line, as JSON. Prints the keys whose operations have no such order; the exit code is then 1.
// 2: the check took too long, or the input is wrong.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type operation struct {
	Key      string
	Do       string // read, write, swap (returns the former value), set-if (changes the value if it is Expected)
	Value    string // that is to be written
	Expected string
	Call     int64
	Return   int64  // 0: it never returned, and may have taken effect at any time since, or not at all
	Got      string // by read and swap
	Done     bool   // by set-if
}

// The state is the register's value. An operation that never returned may have had any result.
func step(state, input, _ any) (bool, any) {
	value, op := state.(string), input.(operation)
	returned := op.Return != 0
	switch op.Do {
	case "read":
		return !returned || op.Got == value, value
	case "write":
		return true, op.Value
	case "swap":
		return !returned || op.Got == value, op.Value
	case "set-if":
		if returned && op.Done != (op.Expected == value) {
			return false, value
		}
		if op.Expected == value {
			return true, op.Value
		}
		return true, value
	}
	panic("unknown operation " + op.Do)
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(2)
}

func main() {
	histories := map[string][]porcupine.Operation{}
	for input := json.NewDecoder(os.Stdin); ; {
		var op operation
		if err := input.Decode(&op); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			fail(err)
		}
		end := op.Return
		if end == 0 {
			end = math.MaxInt64 // after all others
		}
		histories[op.Key] = append(histories[op.Key], porcupine.Operation{Input: op, Call: op.Call, Return: end})
	}
	model := porcupine.Model{Init: func() any { return "" }, Step: step}
	code := 0
	for key, history := range histories {
		switch porcupine.CheckOperationsTimeout(model, history, time.Minute) {
		case porcupine.Illegal:
			fmt.Println(key)
			code = 1
		case porcupine.Unknown:
			fail(fmt.Errorf("the check of %s took longer than a minute", key))
		}
	}
	os.Exit(code)
}
