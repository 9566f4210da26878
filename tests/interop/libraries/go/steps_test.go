package app

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"ringside"
)

// A checkout is a job whose second step fails once.
type checkout struct {
	charges, shipments []string // the idempotency keys of each run
	receipts           []any    // of each attempt
}

func (c *checkout) run(turn *Turn) error {
	receipt, err := ringside.Step(turn, "charge/é", func(key string) (any, error) {
		c.charges = append(c.charges, key)
		return []int{len(c.charges)}, nil
	})
	if c.receipts = append(c.receipts, receipt); err != nil {
		return err
	}
	_, err = ringside.Step(turn, "ship", func(key string) (*int, error) {
		if c.shipments = append(c.shipments, key); len(c.shipments) == 1 {
			return nil, errors.New("the warehouse is down")
		}
		return nil, nil
	})
	return err
}

func (c *checkout) check(t *testing.T) {
	equal(t, c.receipts, []any{[]any{1.0}, []any{1.0}})
	if len(c.charges) != 1 || len(c.shipments) != 2 || c.shipments[0] != c.shipments[1] || c.shipments[0] == c.charges[0] {
		t.Error(c.charges, c.shipments)
	}
}

func TestARetriedJobSkipsItsRecordedSteps(t *testing.T) {
	var job checkout
	outcomes := make(chan error, 2)
	must(ringside.Send(keyOf(t), serve(func(turn *Turn, _ http.ResponseWriter, _ *http.Request) error {
		err := job.run(turn)
		outcomes <- err
		return err
	}), nil))
	fails(t, <-outcomes, "the warehouse is down")
	equal(t, <-outcomes, nil)
	job.check(t)
}

func TestAUnitTestReplaysSteps(t *testing.T) {
	var job, other checkout
	first := &Turn{MessageID: "1"}
	fails(t, job.run(first), "the warehouse is down")
	must(job.run(&Turn{MessageID: "1", Steps: first.Steps}))
	job.check(t)
	must(other.run(&Turn{MessageID: "2", Steps: map[string]any{"ship": nil}}))
	equal(t, other.charges[0] == job.charges[0], false)
}

func TestAMisusedStepSaysWhatToDo(t *testing.T) {
	step := func(turn *Turn, name, text string, failure error) error {
		_, err := ringside.Step(turn, name, func(string) (string, error) { return text, failure })
		return err
	}
	commit(t, keyOf(t), func(turn *Turn) { fails(t, step(turn, "a", "", nil), "use Send") })
	turn, failure := &Turn{MessageID: "1"}, errors.New("try again")
	equal(t, step(turn, "a", "", failure), failure)
	equal(t, step(turn, "a", "", nil), nil)
	fails(t, step(turn, "a", "", nil), "its own name")
	fails(t, step(turn, "", "", nil), "1 to 256 bytes")
	fails(t, step(turn, "large", strings.Repeat("x", 1<<20), nil), "the limit is 1048576")
	equal(t, step(turn, "large", "", nil), nil)
}

func TestAStepHasTheIdempotencyKeyThatAllLibrariesDerive(t *testing.T) {
	key := result(ringside.Step(&Turn{MessageID: "1"}, "é", func(key string) (string, error) { return key, nil }))
	equal(t, key, "0b54d42a0d9a00bd9a66c8c63466fbc0b8d4a70dabae2445278108ad417210c0")
}
