// What the vectors cannot say, because only the library for Go has it.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"math"
	"math/big"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"ringside"
)

func TestAGetDoesNotRunAHandlerOfBodies(t *testing.T) {
	handler := ringside.HandleJSON(func(*ringside.Turn[int], int) error { return nil })
	for method, status := range map[string]int{"GET": 405, "HEAD": 405, "POST": 200, "DELETE": 200} {
		response := httptest.NewRecorder()
		handler(response, httptest.NewRequest(method, "/", nil))
		if response.Code != status {
			t.Error(method, response.Code)
		}
	}
}

func TestADurationKeepsItsUnit(t *testing.T) {
	var turn ringside.Turn[int]
	turn.Send("b", "/", nil, ringside.Options{"delay": 90 * time.Second})
	if turn.Effects[0]["delay"] != "1m30s" {
		t.Errorf("%#v", turn.Effects)
	}
}

func TestAnAlarmAfterTheHeadIsLogged(t *testing.T) {
	var logged strings.Builder
	log.SetOutput(&logged)
	ringside.Handle(func(turn *ringside.Turn[int], w http.ResponseWriter, _ *http.Request) error {
		w.(http.Flusher).Flush()
		turn.Alarm = "1s"
		return nil
	})(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil))
	if !strings.Contains(logged.String(), "is not stored") {
		t.Error("nothing is logged")
	}
}

// store runs one turn, and returns the value that it stores, or "refused".
func store[V any](state string, change func(*ringside.Turn[V])) string {
	request, response := httptest.NewRequest("POST", "/", nil), httptest.NewRecorder()
	request.Header.Set("Ringside-Key", "k")
	request.Header.Set("Ringside-Socket-Event", "message")
	request.Header.Set("Ringside-State", state)
	ringside.Handle(func(turn *ringside.Turn[V], _ http.ResponseWriter, _ *http.Request) error {
		change(turn)
		return nil
	})(response, request)
	if response.Code != 200 {
		return "refused"
	}
	return response.Header().Get("Ringside-State")
}

func TestAChangeKeepsWhatTheTypeCannotHold(t *testing.T) {
	type item struct{ N int }
	type order struct {
		Visits      int     `json:",omitempty"`
		Price       float64 `json:",omitempty"`
		Items, Done []item  `json:",omitempty"`
		Owner       *item   `json:",omitempty"`
	}
	for _, each := range []struct {
		state  string
		change func(*order)
		want   string
	}{
		{`{"Visits":1,"new":[1]}`, func(o *order) { o.Visits++ }, `{"Visits":2,"new":[1]}`},
		{`{"visits":1}`, func(o *order) { o.Visits++ }, `{"Visits":2}`},
		{`{"visits":0}`, func(o *order) { o.Visits++ }, `{"Visits":1}`},
		{`{"Visits":1,"new":false}`, func(o *order) { o.Visits = 0 }, `{"new":false}`},
		{`{"Price":1234567890123456789}`, func(o *order) { o.Visits++ }, `{"Price":1234567890123456789,"Visits":1}`},
		{`{"Owner":{"N":1,"new":1}}`, func(o *order) { o.Owner.N++ }, `{"Owner":{"N":2,"new":1}}`},
		{`{"Items":[{"N":1,"new":1}]}`, func(o *order) { o.Items = []item{{0}, {1}} }, `{"Items":[{"N":0},{"N":1,"new":1}]}`},
		{`{"Items":[{"N":1,"new":1},{"N":2,"new":2}]}`, func(o *order) { o.Items = o.Items[1:] }, `{"Items":[{"N":2,"new":2}]}`},
		{`{"Items":[{"n": 1}]}`, func(o *order) { o.Items[0].N++ }, `{"Items":[{"N":2}]}`},
		{`{"Items":[{"N":1,"new":1}]}`, func(o *order) { o.Items[0].N++ }, "refused"},
		{`{"Items":[{"N":1,"new":1}]}`, func(o *order) { o.Items, o.Done = nil, o.Items }, "refused"},
	} {
		if got := store(each.state, func(turn *ringside.Turn[order]) { each.change(turn.Value) }); got != each.want {
			t.Errorf("%s became %s, not %s", each.state, got, each.want)
		}
	}
	if got := store("[1,2,3]", func(turn *ringside.Turn[[2]int]) { turn.Value[0]++ }); got != "refused" {
		t.Error("a long array became", got)
	}
}

func TestAnInterfaceGetsAFloatUnlessThatWouldRound(t *testing.T) {
	var got struct{ Fields map[string]any }
	body := strings.NewReader(`{"Fields": {"id": 9007199254740993, "list": [1, 0.10000000000000001]}}`)
	ringside.HandleJSON(func(_ *ringside.Turn[int], body struct{ Fields map[string]any }) error {
		got = body
		return nil
	})(httptest.NewRecorder(), httptest.NewRequest("POST", "/", body))
	if want := map[string]any{"id": json.Number("9007199254740993"), "list": []any{1.0, 0.1}}; !reflect.DeepEqual(got.Fields, want) {
		t.Errorf("%#v", got)
	}
}

func TestDataThatJSONWouldAlterIsRefusedWhereverItIsPut(t *testing.T) {
	for _, data := range []any{struct{ count int }{1}, errors.New("a"), *big.NewInt(1), "\xff", map[string]int{"\xff": 1}, math.NaN()} {
		for index, use := range []func(*ringside.Turn[any]){
			func(turn *ringside.Turn[any]) { turn.Value = &data },
			func(turn *ringside.Turn[any]) { turn.Attach(data) },
			func(turn *ringside.Turn[any]) { turn.Send("b", "/", data) },
			func(turn *ringside.Turn[any]) { turn.Append("s", []any{data}) },
			func(turn *ringside.Turn[any]) { turn.Broadcast(data) },
		} {
			if store("", use) != "refused" {
				t.Errorf("use %d accepts %#v", index, data)
			}
		}
	}
	type fine struct {
		lock  sync.Mutex
		cache int `json:"-"`
		At    time.Time
		Sum   big.Int
	}
	got := store("", func(turn *ringside.Turn[fine]) {
		turn.Value = &fine{cache: 1, At: time.Unix(0, 0).UTC(), Sum: *big.NewInt(1)}
	})
	if got != `{"At":"1970-01-01T00:00:00Z","Sum":1}` {
		t.Error(got)
	}
}

func TestAnErrorDropsTheHeadersOfTheResponseThatItReplaces(t *testing.T) {
	response := httptest.NewRecorder()
	response.Header().Set("X-Request-Id", "1")
	ringside.Handle(func(_ *ringside.Turn[int], w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Set-Cookie", "user=eve")
		return errors.New("the handler fails")
	})(response, httptest.NewRequest("POST", "/", nil))
	if response.Code != 500 || response.Header().Get("Set-Cookie") != "" || response.Header().Get("X-Request-Id") != "1" {
		t.Error(response.Code, response.Header())
	}
}

type sendfile struct {
	*httptest.ResponseRecorder
	size int64
}

func (s *sendfile) ReadFrom(source io.Reader) (size int64, err error) {
	s.size, err = io.Copy(s.Body, source)
	return s.size, err
}

func TestMostOfAFileGoesToTheServersReadFrom(t *testing.T) {
	response := &sendfile{ResponseRecorder: httptest.NewRecorder()}
	ringside.Handle(func(_ *ringside.Turn[int], w http.ResponseWriter, r *http.Request) error {
		http.ServeContent(w, r, "a.txt", time.Time{}, strings.NewReader(strings.Repeat("x", 1_000_000)))
		return nil
	})(response, httptest.NewRequest("GET", "/", nil))
	if response.Body.Len() != 1_000_000 || response.size < 900_000 {
		t.Error(response.Body.Len(), response.size)
	}
}

func TestAChangeThatCannotBeStoredNeverLooksLikeASuccess(t *testing.T) {
	for name, handler := range map[string]func(*ringside.Turn[int], http.ResponseWriter){
		"after a large response": func(turn *ringside.Turn[int], w http.ResponseWriter) {
			w.Write(make([]byte, 100_000))
			turn.Value = new(int)
		},
		"before a hijack": func(turn *ringside.Turn[int], w http.ResponseWriter) {
			turn.Value = new(int)
			if connection, _, err := w.(http.Hijacker).Hijack(); err == nil {
				io.WriteString(connection, "HTTP/1.1 204 No Content\r\n\r\n")
			}
		},
		"before a panic": func(turn *ringside.Turn[int], w http.ResponseWriter) {
			turn.Value = new(int)
			w.WriteHeader(200)
			panic("the handler fails")
		},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer func() {
				if cause := recover(); cause == http.ErrAbortHandler {
					panic(cause)
				} else if cause != nil {
					w.WriteHeader(500)
				}
			}()
			r.Header.Set("Ringside-Key", "k")
			ringside.Handle(func(turn *ringside.Turn[int], w http.ResponseWriter, _ *http.Request) error {
				handler(turn, w)
				return nil
			})(w, r)
		}))
		if response, err := http.Get(server.URL); err == nil {
			if _, err := io.ReadAll(response.Body); err == nil && response.StatusCode != 500 {
				t.Error(name, response.Status)
			}
		}
		server.Close()
	}
}
