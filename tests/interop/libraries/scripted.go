// An app that runs the steps of proto/vectors/clients. A plain GET follows the stream `s`.
package main

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"

	"ringside"
)

func frame(data any) any {
	if object, _ := data.(map[string]any); object["hex"] != nil {
		data, _ = hex.DecodeString(object["hex"].(string))
	}
	return data
}

func run(t *ringside.Turn[any], steps [][]any) (results []any, err error) {
	results = []any{}
	for _, step := range steps {
		text := func(n int) string { return step[n].(string) }
		options, _ := step[len(step)-1].(map[string]any)
		switch step[0] {
		case "value":
			if t.Value = &step[1]; step[1] == nil {
				t.Value = nil
			}
		case "ttl":
			t.TTL = text(1)
		case "alarm":
			t.Alarm = text(1)
		case "push":
			*t.Value = append((*t.Value).([]any), step[1])
		case "get":
			results = append(results, map[string]any{"key": t.Key, "sender": t.Sender, "message_id": t.MessageID, "attempt": t.Attempt, "value": t.Value})
		case "scheduled_at":
			if results = append(results, nil); !t.ScheduledAt.IsZero() {
				results[len(results)-1] = t.ScheduledAt.UnixMilli()
			}
		case "fan_out":
			for number := 0; fmt.Sprint(number) != fmt.Sprint(step[1]); number++ {
				t.Send(fmt.Sprint("receiver:", number), "/run", step[2], options)
			}
		case "effects":
			results = append(results, t.Effects)
		case "send":
			t.Send(text(1), text(2), step[3], options)
		case "outside":
			err = ringside.Send(text(1), text(2), step[3], options)
		case "cancel":
			t.Cancel(text(1), options)
		case "append":
			t.Append(text(1), step[2], options)
		case "close":
			t.Close(text(1))
		case "follow":
			t.Follow(text(1))
		case "read":
			var entries []any
			err = t.Read(text(1), text(2), int(step[3].(float64)), &entries)
			results = append(results, entries)
		case "live":
			if err = t.AppendLive(text(1), text(2), step[3], options); errors.Is(err, ringside.ErrTurnAborted) {
				results, err = append(results, "aborted"), nil
			}
		case "event":
			results = append(results, []any{t.Event, t.Socket, t.Attachment, t.CloseCode})
		case "attachment":
			t.Attach(step[1])
		case "push_attachment":
			var list []any
			json.Unmarshal(t.Attachment, &list)
			t.Attachment, err = json.Marshal(append(list, step[1]))
		case "presence":
			t.Presence = options
		case "broadcast":
			t.Broadcast(frame(step[1]), options)
		case "emit":
			t.Emit(text(1), frame(step[2]))
		case "disconnect":
			t.Disconnect(text(1), int(step[2].(float64)), text(3))
		case "emit_event":
			t.Emit(text(1), step[2], ringside.Options{"event": step[3]})
		case "disconnect_all":
			t.DisconnectAll(int(step[1].(float64)), text(2), options)
		case "socket_ttl":
			t.SocketTTL = text(1)
		case "forward":
			t.Send("b", "/", t.Value)
		case "forward_attachment":
			t.Broadcast(t.Attachment)
		case "keep_read":
			var entries, sockets any
			if err = t.Read(t.Key, "s", 0, &entries); err == nil {
				err = t.Sockets(&sockets)
			}
			var value any = []any{entries, sockets}
			t.Value = &value
		case "sockets":
			var sockets map[string]any
			err = t.Sockets(&sockets)
			results = append(results, sockets)
		case "fail":
			err = errors.New("the script fails")
		}
		if err != nil {
			break
		}
	}
	return results, err
}

func serve(t *ringside.Turn[any], w http.ResponseWriter, r *http.Request) error {
	script := struct {
		Steps, Late [][]any
		Offline     bool
		Respond     int
	}{Respond: 200}
	if isEmpty := json.NewDecoder(r.Body).Decode(&script) == io.EOF; isEmpty && t.Event != "" {
		script.Steps = [][]any{{"event"}}
	} else if isEmpty {
		t.Follow("s")
	}
	if script.Offline {
		var value any = []any{1}
		t = &ringside.Turn[any]{Key: "t", Value: &value}
	}
	w.WriteHeader(script.Respond) // is held, so the steps still count
	results, err := run(t, script.Steps)
	if err != nil {
		return err
	} else if script.Late == nil {
		return json.NewEncoder(w).Encode(results)
	}
	io.WriteString(w, "head ")
	w.(http.Flusher).Flush()
	defer func() {
		if recover() != nil {
			io.WriteString(w, "refused")
		}
	}()
	_, err = run(t, script.Late)
	return err
}

func main() {
	http.Handle("/run", ringside.Handle(serve))
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
