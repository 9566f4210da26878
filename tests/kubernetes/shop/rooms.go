// Sockets that ringside holds: 10 rooms with 4 players each. A player sends a numbered message twice a second, and never reconnects.
package main

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"
)

const (
	rooms, players = 10, 40
	playerPause    = 500 * time.Millisecond
)

// room counts the messages of its key. It broadcasts each new count, and replies with that of the socket.
func room(response http.ResponseWriter, request *http.Request) {
	all, _ := strconv.Atoi(request.Header.Get("Ringside-State"))
	own, _ := strconv.Atoi(request.Header.Get("Ringside-Socket-State"))
	switch request.Header.Get("Ringside-Socket-Event") {
	case "open", "":
		fmt.Fprint(response, all)
	case "message":
		text, _ := whole(request.Body)
		response.Header().Set("Ringside-State", strconv.Itoa(all+1))
		response.Header().Set("Ringside-Socket-State", strconv.Itoa(own+1))
		response.Header().Set("Ringside-Effects", fmt.Sprintf(`[{"broadcast": true, "json": %d}]`, all+1))
		fmt.Fprintf(response, "%s is message %d", text, own+1)
	}
}

// play returns the number of its messages. A close, a wrong reply or a gap in the broadcasts is an error.
func play(socket io.ReadWriteCloser, stop <-chan struct{}) (string, error) {
	silence := time.AfterFunc(timeout, func() { socket.Close() })
	defer silence.Stop()
	_, first, err := readFrame(socket)
	if err != nil {
		return "", err
	}
	all, _ := strconv.Atoi(string(first))
	for number := 1; ; number++ {
		silence.Reset(timeout)
		text := strconv.Itoa(number)
		writeFrame(socket, textFrame, []byte(text))
		for hasReply := false; !hasReply; {
			switch kind, payload, err := readFrame(socket); {
			case err != nil:
				return text, err
			case kind == pingFrame:
				writeFrame(socket, pongFrame, payload)
			case string(payload) == strconv.Itoa(all+1):
				all++
			case string(payload) == text+" is message "+text:
				hasReply = true
			default:
				return text, fmt.Errorf("the frame %#x with %q follows the broadcast %d", kind, payload, all)
			}
		}
		select {
		case <-stop:
			return text, nil
		case <-time.After(playerPause):
		}
	}
}

// addPlayers lets the players enter at this address.
func (c *clients) addPlayers(address string, stop <-chan struct{}, running *sync.WaitGroup) {
	entry := &clients{address: address}
	for player := range players {
		running.Add(1)
		go func(key int) {
			defer running.Done()
			c.note("rooms", entry.send(newSocketClient(), http.MethodGet, "rooms", key, "", func(body io.Reader) (string, error) {
				return play(body.(io.ReadWriteCloser), stop)
			}))
		}(player % rooms)
	}
}
