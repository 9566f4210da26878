package app

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ringside"
)

func TestJSONCanBeNested200LevelsDeep(t *testing.T) {
	deepest := json.RawMessage(strings.Repeat("[", 200) + `"` + strings.Repeat(`\"[{`, 300) + `"` + strings.Repeat("]", 200))
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		run(func(turn *Turn) {
			fails(t, turn.Items().Put("a", []any{deepest}), "200 levels")
			must(turn.Items().Put("a", deepest))
		})
	})
}

func TestChangesThatAreTooLargeForOneCallAreSplit(t *testing.T) {
	calls := commit(t, keyOf(t), func(turn *Turn) {
		for i := 0; i < 4300; i++ {
			must(turn.Items().Put(fmt.Sprint(strings.Repeat("\x01", 1000), i), 0))
		}
	})
	equal(t, calls, "POST items, POST items")
	commit(t, keyOf(t), func(turn *Turn) { equal(t, result(turn.Items().Count(ringside.Range{})), 4300) })
}

func TestOneTurnSends10000JobsInOneCall(t *testing.T) {
	calls := commit(t, keyOf(t), func(turn *Turn) {
		for i := 0; i < 10_000; i++ {
			turn.Send("b", "/", i, Options{"delay": "1h"})
		}
	})
	equal(t, calls, "POST effects")
	_, erased := ask("POST", "/v1/state/"+escape(keyOf(t))+"?erase=true", "")
	equal(t, strings.TrimSpace(erased), `{"messages":10000}`)
}

func TestTextWithControlCharactersIsStillText(t *testing.T) {
	ask("PUT", "/v1/items/"+escape(keyOf(t))+"/a", "é\x1b", "Content-Type", "text/plain")
	commit(t, keyOf(t), func(turn *Turn) {
		var value any
		must(result(turn.Items().List(ringside.Range{}))[0].Decode(&value))
		equal[any](t, value, "é\x1b")
	})
}

func TestEffectsAreAcceptedUpToTheFixedLimits(t *testing.T) {
	turn := &Turn{Key: "k"}
	for limit, add := range map[int]func(string) error{
		256 << 10: func(data string) error { return turn.TrySend("b", "/", data) },
		2 << 20:   func(data string) error { return turn.TryAppend("s", data) },
		1 << 20:   func(data string) error { return turn.BroadcastLive("k", data+"xx") },
	} {
		fails(t, add(strings.Repeat("x", limit-1)), fmt.Sprint("has ", limit+1, " bytes"))
		must(add(strings.Repeat("x", limit-2)))
	}
	fails(t, turn.AppendLive("k", "s", strings.Repeat("x", 2<<20)), "the limit is")
	for i := 1; i < 10_000; i++ {
		turn.Send("b", "/", nil)
	}
	fails(t, turn.TrySend("b", "/", nil), "10000 jobs")
	for i := 1; i < 4; i++ {
		turn.Append("s", strings.Repeat("x", 2<<20-2))
	}
	fails(t, turn.TryAppend("s", 1), "in total")
}

func TestAStepCannotChangeTheTurnButOtherGoroutinesCan(t *testing.T) {
	turn := &Turn{Key: "k", MessageID: "1"}
	hasStarted, beside := make(chan bool), make(chan error)
	go func() {
		<-hasStarted
		beside <- turn.Items().Put("beside", 1)
	}()
	names := result(ringside.Step(turn, "slow", func(string) ([]string, error) {
		close(hasStarted)
		must(<-beside)
		for _, err := range []error{turn.Items().Put("a", 1), turn.TrySend("b", "/", nil), turn.TryAppend("s", 1), turn.SetAlarm("1h")} {
			fails(t, err, "inside a step")
		}
		must(turn.BroadcastLive("k", "progress"))
		return turn.Items().Names(ringside.Range{})
	}))
	equal(t, names, []string{"beside"})
	must(turn.Items().Put("afterwards", 1))
}
