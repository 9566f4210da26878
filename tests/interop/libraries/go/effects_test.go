package app

import (
	"bufio"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"ringside"
)

type Options = ringside.Options

func streamOf(key, name string) string {
	_, body := ask("GET", "/v1/stream/"+escape(key)+"/"+name+"?offset=-1", "")
	return body
}

func outboxOf(key string) string {
	_, body := ask("GET", "/v1/messages?key="+escape(key), "")
	return body
}

func TestAHandlerCanRefuseAMistypedSchedule(t *testing.T) {
	key := keyOf(t)
	commit(t, key, func(turn *Turn) {
		turn.Append("log", "before")
		for _, options := range []Options{{"cron": "every monday"}, {"cron": "0 2 * * * Mars/Olympus"}, {"cron": ""}, {"delay": "soon"},
			{"delay": "99999d"}, {"delay": "2040-01-01"}, {"every": "1ms"}, {"timeout": "5"}, {"name": "alarm"}} {
			var refusal *ringside.ResponseError
			if err := turn.TrySend(key, "/due", nil, options); !errors.As(err, &refusal) || refusal.Status/100 != 4 || refusal.Detail == "" {
				t.Error(options, err)
			}
		}
		fails(t, turn.TrySend(key, "/due", nil, Options{"cron": "0 2 *\n* *"}), "control characters")
		for _, options := range []Options{{"ttl": "a day"}, {"expires_at": "noon"}, {"retention": "5"}} {
			fails(t, turn.TryAppend("other", 1, options), "bad_request")
		}
		turn.Append("log", "after")
	})
	equal(t, streamOf(key, "log"), `["before","after"]`)
	equal(t, strings.Contains(outboxOf(key), "/due"), false)
}

func TestAMistypedScheduleFailsTheTurnOfSend(t *testing.T) {
	status, _ := attempt(keyOf(t), func(turn *Turn) error {
		turn.Send("b", "/due", nil, Options{"cron": "every monday"})
		return nil
	})
	equal(t, status, 500)
}

func TestOnlyDoubtfulOptionsNeedACall(t *testing.T) {
	equal(t, commit(t, keyOf(t), func(turn *Turn) {
		turn.Send("b", "/", nil, Options{"name": "é", "delay": 90*time.Minute + time.Millisecond, "every": "100ms", "timeout": "9999d"})
		turn.Send("b", "/", nil, Options{"delay": "99999h99999h99999h99999h"})
		turn.Append("s", 1, Options{"ttl": "1h", "retention": "1MiB"})
	}), "")
	equal(t, commit(t, keyOf(t), func(turn *Turn) { turn.Send("b", "/", nil, Options{"delay": time.Now().Add(time.Hour)}) }), "POST send")
}

func TestACheckedSendKeepsItsPlaceAndItsTransaction(t *testing.T) {
	key := keyOf(t)
	schedule := func(turn *Turn) {
		turn.Send(key, "/replaced", nil, Options{"name": "tea", "delay": "1h"})
		must(turn.TrySend(key, "/kept", nil, Options{"name": "tea", "cron": "0 2 29 2 * Europe/Berlin"}))
	}
	rollBack(t, key, schedule)
	equal(t, strings.Contains(outboxOf(key), "tea"), false)
	commit(t, key, schedule)
	equal(t, []bool{strings.Contains(outboxOf(key), "/kept"), strings.Contains(outboxOf(key), "/replaced")}, []bool{true, false})
}

func TestAnEarlierEffectIsNotLostWithTheErrorOfALaterOne(t *testing.T) {
	status, _ := attempt(keyOf(t), func(turn *Turn) error {
		turn.Cancel("missing", Options{"if_exists": false})
		fails(t, turn.TrySend("b", "/", nil, Options{"cron": "0 2 * * *"}), "an earlier effect has failed")
		return nil
	})
	equal(t, status, 500)
}

func TestAStreamIsPagedBackwards(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		run(func(turn *Turn) {
			pages := func() (pages [][]int) {
				for before := ""; len(pages) < 10; {
					var page []int
					if before = result(turn.ReadPage(turn.Key, "s", before, 2, &page)); len(page) == 0 {
						break
					}
					pages = append(pages, page)
				}
				return pages
			}
			equal(t, pages(), nil)
			must(turn.AppendLive(turn.Key, "s", []int{1, 2, 3, 4, 5}))
			equal(t, pages(), [][]int{{4, 5}, {2, 3}, {1}})
			_, err := turn.ReadPage(turn.Key, "s", "yesterday", 2, new([]int))
			equal(t, errors.Is(err, ringside.Error("bad_offset")), true)
		})
	})
}

// connect opens a socket as an EventSource does, and returns its id and a function that waits for its next data.
func connect(t *testing.T, onOpen func(*Turn)) (string, func() string) {
	ids := make(chan string, 1)
	handlers.Store("/socket", ringside.Handle(func(turn *Turn, _ http.ResponseWriter, _ *http.Request) error {
		if turn.Event == "open" {
			onOpen(turn)
			ids <- turn.Socket
		}
		return nil
	}))
	request := result(http.NewRequest("GET", ingress+"/socket?key="+escape(keyOf(t)), nil))
	request.Header.Set("Accept", "text/event-stream")
	response := result((&http.Client{Timeout: time.Minute}).Do(request))
	t.Cleanup(func() { response.Body.Close() })
	if response.StatusCode != 200 {
		t.Fatal(response.Status)
	}
	lines := bufio.NewScanner(response.Body)
	return <-ids, func() string {
		for lines.Scan() {
			if field, data, _ := strings.Cut(lines.Text(), ":"); field == "data" {
				return strings.TrimSpace(data)
			}
		}
		return fmt.Sprint("the end: ", lines.Err())
	}
}

func TestFollowChoosesWhereASocketStarts(t *testing.T) {
	var third string
	commit(t, keyOf(t), func(turn *Turn) {
		must(turn.AppendLive(turn.Key, "é", []int{1, 2, 3, 4}))
		third = result(turn.ReadPage(turn.Key, "é", "", 2, new([]int)))
	})
	for first, options := range map[string]Options{"4": {"last": 1}, "3": {"offset": third}} {
		_, next := connect(t, func(turn *Turn) { turn.Follow("é", options) })
		if data := next(); !strings.HasPrefix(strings.TrimPrefix(data, "["), first) {
			t.Error(options, data)
		}
	}
	for _, options := range []Options{{"last": 1, "offset": "now"}, {"offset": "now; type=text/plain"}, {"last": -1}} {
		status, _ := attempt(keyOf(t), func(turn *Turn) error { turn.Follow("é", options); return nil })
		equal(t, status, 500)
	}
}

func TestLiveOutputArrivesWhileTheTurnRuns(t *testing.T) {
	room := keyOf(t)
	socket, next := connect(t, func(*Turn) {})
	for _, sender := range []string{room, "worker"} {
		rollBack(t, sender, func(turn *Turn) {
			must(turn.BroadcastLive(room, "skipped", Options{"except": socket}))
			must(turn.BroadcastLive(room, []int{1}))
			equal(t, next(), "[1]")
			must(turn.EmitLive(room, strings.Repeat("0", 32), "gone"))
			must(turn.EmitLive(room, socket, "é", Options{"event": "token"}))
			equal(t, next(), "é")
			fails(t, turn.BroadcastLive("", 1), "the key is missing")
		})
	}
	fake := &Turn{Key: "worker"}
	must(fake.BroadcastLive("room", "a"))
	must(fake.EmitLive("room", "1", "b"))
	equal(t, fake.LiveEffects, []ringside.Effect{{"key": "room", "broadcast": true, "text": "a"}, {"key": "room", "socket": "1", "text": "b"}})
	equal(t, fake.Effects, nil)
}

func TestLiveOutputStopsWhenItsTurnHasEnded(t *testing.T) {
	var ended *Turn
	commit(t, keyOf(t), func(turn *Turn) { ended = turn })
	equal(t, errors.Is(ended.BroadcastLive("room", 1), ringside.ErrTurnAborted), true)
	equal(t, errors.Is(ended.EmitLive("room", strings.Repeat("0", 32), 1), ringside.ErrTurnAborted), true)
}

func TestARequestWithoutATurnHasNoEffects(t *testing.T) {
	key := keyOf(t)
	status, _ := ask("GET", "/v1/route/"+escape(key)+serve(func(turn *Turn, _ http.ResponseWriter, _ *http.Request) error {
		fails(t, turn.Items().Put("a", 1), "without a turn")
		fails(t, turn.TrySend(key, "/due", nil, Options{"cron": "0 2 * * *"}), "without a turn")
		equal(t, result(turn.Items().Count(Range{})), 0)
		return turn.BroadcastLive(key, "hello")
	}), "", "Accept", "text/event-stream")
	equal(t, status, 200)
	equal(t, strings.Contains(outboxOf(key), "/due"), false)
}

func TestAHandlerCanRefuseAMistypedTimeOrClose(t *testing.T) {
	commit(t, keyOf(t), func(turn *Turn) {
		must(turn.SetAlarm("1h"))
		for _, set := range []func(string) error{turn.SetTTL, turn.SetAlarm, turn.SetSocketTTL} {
			fails(t, set("soon"), "must be a duration")
		}
		equal(t, []string{turn.TTL, turn.Alarm, turn.SocketTTL}, []string{"", "1h", ""})
		for _, code := range []int{0, 999, 1004, 1006, 1015, 2999, 5000} {
			fails(t, turn.TryDisconnect("1", code, ""), "close code")
		}
		for _, reason := range []string{strings.Repeat("é", 62), "\xff"} {
			fails(t, turn.TryDisconnectAll(1000, reason), "123 bytes of UTF-8")
		}
		for _, code := range []int{1000, 1003, 1007, 1014, 3000, 4999} {
			must(turn.TryDisconnectAll(code, strings.Repeat("x", 123)))
		}
	})
}
