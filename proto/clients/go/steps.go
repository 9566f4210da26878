package ringside

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"reflect"
	"runtime"
	"unicode/utf8"
)

const stepNameBytes, stepResultBytes = 256, 1 << 20

// Step runs a function once for a job, even if the job is retried. It records the result as soon as the function returns,
// outside the turn's transaction, and later attempts get that result without running the function.
// The result is JSON of up to 1 MiB, and is decoded from JSON in the first attempt too, so that all attempts see the same data.
//
// A step runs again if it returns an error, or is interrupted before its result is recorded.
// So the function gets an idempotency key, which is the same in every attempt, to pass on to the service that it calls.
// Don't change the turn inside the function, because an attempt that skips the function would lose that change.
// The turn's methods refuse such a change, but can't detect one to a field, or one from a goroutine that the function starts.
//
// The name has 1 to 256 bytes. It is an error to use it twice in one attempt, unless the step has failed, or to call Step outside a job.
// Step isn't a method because Go has no generic methods.
func Step[V, R any](t *Turn[V], name string, run func(idempotencyKey string) (R, error)) (R, error) {
	var result R
	err := try(func() {
		t.claimStep(name)
		hasSucceeded := false
		defer func() {
			if !hasSucceeded {
				t.releaseStep(name) // so that the handler can retry it
			}
		}()
		text := t.recordedStep(name)
		if text == nil {
			digest := sha256.Sum256([]byte(t.MessageID + "/" + name))
			t.runningSteps.Add(1)
			defer t.runningSteps.Add(-1)
			runAsStep(func() {
				fresh, err := run(hex.EncodeToString(digest[:]))
				must(err)
				text = encode(fresh)
			})
			t.recordStep(name, text)
		}
		if err := decode(text, &result); err != nil {
			refuse("the result of the step %q cannot be decoded: %w", name, err)
		}
		hasSucceeded = true
	})
	return result, err
}

// runAsStep leaves a frame on the stack for isInStep to find.
//
//go:noinline
func runAsStep(run func()) { run() }

// isInStep reports whether this goroutine is in a step's function. A flag on the turn wouldn't do, because other goroutines
// may change the turn while a step runs, and Go has no goroutine-local storage.
func isInStep() bool {
	marker := runtime.FuncForPC(reflect.ValueOf(runAsStep).Pointer()).Name()
	var callers [64]uintptr
	for skip := 0; ; skip += len(callers) {
		count := runtime.Callers(skip, callers[:])
		for _, caller := range callers[:count] {
			if runtime.FuncForPC(caller-1).Name() == marker {
				return true
			}
		}
		if count < len(callers) {
			return false
		}
	}
}

func (t *Turn[V]) claimStep(name string) {
	t.lock.Lock()
	defer t.lock.Unlock()
	switch {
	case t.MessageID == "":
		refuse("the step %q is outside a job; use Send to move the work to a job, or set the turn's MessageID in a test", name)
	case name == "" || len(name) > stepNameBytes || !utf8.ValidString(name):
		refuse("the name of a step must be 1 to %d bytes of UTF-8, not %.80q", stepNameBytes, name)
	case t.stepNames[name]:
		refuse("the step %q has already run in this attempt; give each step its own name, for example by numbering them", name)
	case t.stepNames == nil:
		t.stepNames = map[string]bool{}
	}
	t.stepNames[name] = true
}

func (t *Turn[V]) releaseStep(name string) {
	t.lock.Lock()
	defer t.lock.Unlock()
	delete(t.stepNames, name)
}

func (t *Turn[V]) stepPath(name string) string {
	return pathOf("steps", t.Key, t.MessageID) + "/" + escape(name)
}

// recordedStep returns nil if the step has no result yet.
func (t *Turn[V]) recordedStep(name string) json.RawMessage {
	if t.isServed {
		reply, err := get(t.stepPath(name), t.chain)
		if errors.Is(err, Error("not_found")) {
			return nil
		}
		must(err)
		return reply.body
	}
	t.lock.Lock()
	defer t.lock.Unlock()
	if result, isRecorded := t.Steps[name]; isRecorded {
		return encode(result)
	}
	return nil
}

func (t *Turn[V]) recordStep(name string, text json.RawMessage) {
	if len(text) > stepResultBytes {
		refuse("the result of the step %q has %d bytes, but the limit is %d; store it elsewhere and return a reference", name, len(text), stepResultBytes)
	} else if t.isServed {
		_, err := callWithRetries("PUT", t.stepPath(name), t.chain, text, nil, true)
		must(err)
		return
	}
	t.lock.Lock()
	defer t.lock.Unlock()
	if t.Steps == nil {
		t.Steps = map[string]any{}
	}
	t.Steps[name] = text
}
