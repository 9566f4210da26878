package app

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"ringside"
)

func TestACallCarriesItsBodyAndTheCallChain(t *testing.T) {
	key := keyOf(t)
	back := serve(func(_ *Turn, w http.ResponseWriter, _ *http.Request) error { return json.NewEncoder(w).Encode("back") })
	callee := serve(func(turn *Turn, w http.ResponseWriter, r *http.Request) error {
		var fromCaller string
		must(turn.Call(key, back, nil, &fromCaller, Options{"timeout": "30s"})) // without the chain, it would wait for the caller's turn
		var value any = 7.0
		turn.Value = &value
		return json.NewEncoder(w).Encode([]string{turn.Key, r.Method, r.URL.RawQuery, r.Header.Get("X-User"), string(result(io.ReadAll(r.Body))), fromCaller})
	})
	commit(t, key, func(turn *Turn) {
		var got []string
		var value int
		equal(t, result(turn.Get("b/é", &value)), false)
		must(turn.Call("b/é", callee+"?q=%20", []int{1}, &got, Options{"method": "PUT", "headers": http.Header{"x-user": {"eve"}}}))
		equal(t, got, []string{"b/é", "PUT", "q=%20", "eve", "[1]", "back"})
		equal(t, result(turn.Get("b/é", &value)), true)
		equal(t, value, 7)
	})
}

func TestTheErrorOfAnAppIsReturnedAndNotRetried(t *testing.T) {
	callee := serve(func(_ *Turn, w http.ResponseWriter, _ *http.Request) error {
		http.Error(w, "sold out", 503)
		return nil
	})
	equal(t, commit(t, keyOf(t), func(turn *Turn) {
		var refusal *ringside.ResponseError
		if err := turn.Call("stock", callee, nil, nil, Options{"idempotency_key": true}); !errors.As(err, &refusal) {
			t.Error(err)
			return
		}
		equal(t, fmt.Sprint(refusal.Status, refusal.Code, string(refusal.Body)), "503sold out\n")
	}), "POST route")
}

// playAPI runs a turn against a stand-in for ringside, for failures that are hard to provoke in a real one.
func playAPI(t *testing.T, api http.HandlerFunc, handler func(*Turn)) (status int) {
	server := httptest.NewServer(api)
	defer server.Close()
	t.Setenv("RINGSIDE_ADDR", server.URL)
	request, response := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
	request.Header.Set("Ringside-Key", "k")
	ringside.Handle(func(turn *Turn, _ http.ResponseWriter, _ *http.Request) error { handler(turn); return nil })(response, request)
	return response.Code
}

// refuse responds with an error such as "503 app_down no", or with a lost connection.
func refuse(w http.ResponseWriter, problem string) {
	if problem == "lost" {
		panic(http.ErrAbortHandler)
	}
	words := strings.Fields(problem)
	w.Header().Set("Ringside-Error", words[1])
	w.Header().Set("Ringside-Executed", words[2])
	if len(words) > 3 {
		w.Header().Set("Retry-After", words[3])
	}
	w.WriteHeader(result(strconv.Atoi(words[0])))
}

func TestACallIsRetriedOnlyIfThatIsSafeAndMayHelp(t *testing.T) {
	for _, each := range []struct {
		problem   string
		options   Options
		isRetried bool
	}{
		{"503 app_down no", nil, true},
		{"502 app_error maybe", nil, false},
		{"502 app_error maybe", Options{"method": "GET"}, true},
		{"502 app_error maybe", Options{"idempotency_key": true}, true},
		{"lost", nil, false},
		{"lost", Options{"idempotency_key": "order-7"}, true},
		{"400 bad_key no", nil, false},
		{"504 deadlock no", nil, false},
		{"429 idempotency_full no 3600", nil, false},
	} {
		keys := make(chan string, 10)
		playAPI(t, func(w http.ResponseWriter, r *http.Request) {
			if keys <- r.Header.Get("Idempotency-Key"); len(keys) == 1 {
				refuse(w, each.problem)
			}
		}, func(turn *Turn) {
			if err := turn.Call("b", "/", nil, nil, each.options); (err == nil) != each.isRetried || (len(keys) == 2) != each.isRetried {
				t.Error(each, err, len(keys))
			} else if first := <-keys; each.isRetried && first != <-keys || (first != "") != (each.options["idempotency_key"] != nil) {
				t.Error(each, "has the idempotency key", first)
			}
		})
	}
}

func TestASendWithAnUnknownOutcomeFailsTheTurn(t *testing.T) {
	for problem, status := range map[string]int{"400 bad_request no": 200, "504 timeout maybe": 500, "lost": 500} {
		equal(t, playAPI(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, problem) }, func(turn *Turn) {
			equal(t, turn.TrySend("b", "/", nil, Options{"cron": "0 2 * * *"}) != nil, true)
		}), status)
	}
}

func TestARotatedTokenIsPickedUp(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	t.Setenv("RINGSIDE_API_TOKEN_FILE", file)
	for _, token := range []string{"first", "second"} {
		must(os.WriteFile(file, []byte("app "+token+"\n"), 0o600))
		playAPI(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Ringside-Token") != token {
				refuse(w, "401 unauthorized no")
			}
		}, func(turn *Turn) { equal(t, turn.Call("b", "/", 1, nil), nil) })
	}
}

func TestAUnitTestRespondsToCalls(t *testing.T) {
	turn := &Turn{OtherValues: map[string]any{"stock": map[string]int{"Left": 3}}}
	var stock struct{ Left int }
	equal(t, result(turn.Get("missing", &stock)), false)
	equal(t, result(turn.Get("stock", &stock)), true)
	equal(t, stock.Left, 3)
	fails(t, turn.Call("stock", "/take", 1, nil), "OnCall")
	soldOut := &ringside.ResponseError{Status: 409}
	turn.OnCall = func(key, path string, body json.RawMessage) (any, error) {
		if body == nil {
			return nil, soldOut
		}
		return key + path + string(body), nil
	}
	var got string
	must(turn.Call("stock", "/take", 1, &got))
	equal(t, got, "stock/take1")
	equal(t, errors.Is(turn.Call("stock", "/take", nil, nil), soldOut), true)
	fails(t, turn.Call("stock", "/take", 1, nil, Options{"method": "get"}), "cannot have a body")
	fails(t, turn.Call("stock", "/take", 1, nil, Options{"headers": http.Header{"content-length": {"0"}}}), "the library sets")
	equal(t, result((&ringside.Turn[string]{Key: "k", Value: &got}).Get("k", new(string))), true)
	fails(t, turn.Call("stock", "/take", 1, &stock), "cannot be decoded")
	fails(t, turn.Call("stock", "/take", 1, nil, Options{"timeuot": "1s"}), "unknown option")
}

func TestReadsAndLiveOutputAreRetried(t *testing.T) {
	for _, use := range []func(*Turn) error{
		func(turn *Turn) error { _, err := turn.Items().Get("a", new([]byte)); return err },
		func(turn *Turn) error { return turn.BroadcastLive("room", 1) },
	} {
		attempts := make(chan bool, 10)
		playAPI(t, func(w http.ResponseWriter, _ *http.Request) {
			if attempts <- true; len(attempts) == 1 {
				refuse(w, "503 key_moved no")
			}
		}, func(turn *Turn) { equal(t, use(turn), nil) })
		equal(t, len(attempts), 2)
	}
}
