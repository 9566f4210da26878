// These tests are an app of a real ringside, which test_libraries_go.py starts. Each request runs a closure of the test that sent it.
package app

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringside"
)

type Turn = ringside.Turn[any]

var (
	daemon      = os.Getenv("RINGSIDE_ADDR")
	ingress     = os.Getenv("INGRESS")
	handlers    sync.Map // by path
	handlerIDs  atomic.Int64
	connections atomic.Int64 // that the library has opened
	calls       struct {     // that the library has made, as "METHOD API"
		sync.Mutex
		list []string
	}
)

func TestMain(m *testing.M) {
	listener, err := net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT"))
	must(err)
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if handler, ok := handlers.Load(r.URL.Path); ok {
			handler.(http.Handler).ServeHTTP(w, r)
		}
	}))
	target, _ := url.Parse(daemon)
	proxy := httputil.NewSingleHostReverseProxy(target)
	recorder := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Lock()
		calls.list = append(calls.list, r.Method+" "+strings.Split(r.URL.Path, "/")[2])
		calls.Unlock()
		r.Host = target.Host
		proxy.ServeHTTP(w, r)
	}))
	recorder.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	recorder.Start()
	os.Setenv("RINGSIDE_ADDR", recorder.URL)
	waitUntil("ringside is ready", func() bool {
		response, err := http.Get(daemon + "/v1/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == 204
	})
	os.Exit(m.Run())
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func result[T any](value T, err error) T {
	must(err)
	return value
}

func waitUntil(what string, condition func() bool) {
	for deadline := time.Now().Add(60 * time.Second); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic("timed out before " + what)
		}
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %.300s, want %.300s", fmt.Sprintf("%#v", got), fmt.Sprintf("%#v", want))
	}
}

func fails(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}

// takeCalls returns the library's API calls since the last time.
func takeCalls() string {
	calls.Lock()
	defer calls.Unlock()
	text := strings.Join(calls.list, ", ")
	calls.list = nil
	return text
}

// keyOf returns a key that only this test uses, and that needs percent-encoding.
func keyOf(t *testing.T) string { return "é/ +" + t.Name() }

func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }

// serve returns the path of a new handler.
func serve(handler func(*Turn, http.ResponseWriter, *http.Request) error) string {
	path := fmt.Sprint("/", handlerIDs.Add(1))
	handlers.Store(path, ringside.Handle(handler))
	return path
}

// ask calls ringside's API without the library. The headers are pairs of names and values.
func ask(method, path, body string, headers ...string) (int, string) {
	request := result(http.NewRequest(method, daemon+path, strings.NewReader(body)))
	for ; len(headers) > 0; headers = headers[2:] {
		request.Header.Set(headers[0], headers[1])
	}
	response := result(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return response.StatusCode, string(result(io.ReadAll(response.Body)))
}

func attempt(key string, handler func(*Turn) error) (int, string) {
	path := serve(func(turn *Turn, _ http.ResponseWriter, _ *http.Request) (err error) {
		defer func() { // otherwise ringside would take the closed connection for a crash, and later tests would fail too
			if cause := recover(); cause != nil {
				err = fmt.Errorf("panic: %v", cause)
			}
		}()
		return handler(turn)
	})
	return ask("POST", "/v1/route/"+escape(key)+path, "")
}

// commit runs a turn that has to succeed, and returns its API calls.
func commit(t *testing.T, key string, handler func(*Turn)) string {
	t.Helper()
	takeCalls()
	if status, body := attempt(key, func(turn *Turn) error { handler(turn); return nil }); status != 200 {
		t.Fatal(status, body)
	}
	return takeCalls()
}

// rollBack runs a turn whose handler fails at its end.
func rollBack(t *testing.T, key string, handler func(*Turn)) {
	t.Helper()
	hasFinished := false
	status, body := attempt(key, func(turn *Turn) error {
		handler(turn)
		hasFinished = true
		return errors.New("the test rolls back")
	})
	if status != 500 || !hasFinished {
		t.Fatal(status, body)
	}
}

// withFakeAndDaemon runs a test twice, so that the Turn of unit tests is held to ringside's behavior. `run` runs one turn of the test's key.
func withFakeAndDaemon(t *testing.T, test func(t *testing.T, run func(func(*Turn)))) {
	t.Run("fake", func(t *testing.T) {
		last := &Turn{}
		test(t, func(handler func(*Turn)) {
			last = &Turn{Key: keyOf(t), StoredItems: last.StoredItems, Streams: last.Streams}
			handler(last)
		})
	})
	t.Run("daemon", func(t *testing.T) {
		test(t, func(handler func(*Turn)) { t.Helper(); commit(t, keyOf(t), handler) })
	})
}
