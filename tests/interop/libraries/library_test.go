// What the vectors cannot say, because only the library for Go has it.
package main

import (
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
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
