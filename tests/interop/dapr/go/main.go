// Counter: an actor written with Dapr's Go SDK. `counter serve` hosts it. `counter client` reads calls from its input, a line
// METHOD ID [ARG] for each, and prints a line of JSON for the answer: {"result": ...} or {"error": "..."}.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/go-sdk/actor"
	dapr "github.com/dapr/go-sdk/client"
	daprd "github.com/dapr/go-sdk/service/http"
)

var client dapr.Client // one connection to 127.0.0.1:$DAPR_GRPC_PORT

type Seen struct {
	Reminded int             `json:"reminded"`
	Ticks    int             `json:"ticks"`
	Note     json.RawMessage `json:"note"`
}

// Proxy is the typed client: the SDK fills in the function fields, whose names are the methods' names on the wire.
type Proxy struct {
	id           string
	Increment    func(context.Context, int) (int, error)
	Get          func(context.Context) (int, error)
	Remind, Tick func(context.Context, int) error
	Stop         func(context.Context) error
	Seen         func(context.Context) (*Seen, error)
	Fail         func(context.Context) (string, error)
	Relay        func(context.Context, string) (int, error)
}

func (*Proxy) Type() string { return "Counter" }
func (p *Proxy) ID() string { return p.id }

func proxy(id string) *Proxy {
	p := &Proxy{id: id}
	client.ImplActorClientStub(p)
	return p
}

type Counter struct{ actor.ServerImplBaseCtx }

func (*Counter) Type() string { return "Counter" }

func load[T any](ctx context.Context, c *Counter, key string) (value T, err error) {
	if found, err := c.GetStateManager().Contains(ctx, key); err != nil || !found {
		return value, err
	}
	return value, c.GetStateManager().Get(ctx, key, &value)
}

func (c *Counter) Increment(ctx context.Context, n int) (int, error) { return add(ctx, c, "count", n) }
func (c *Counter) Get(ctx context.Context) (int, error)              { return load[int](ctx, c, "count") }

func add(ctx context.Context, c *Counter, key string, n int) (int, error) {
	old, err := load[int](ctx, c, key)
	if err != nil {
		return 0, err
	}
	return old + n, c.GetStateManager().Set(ctx, key, old+n)
}

func (c *Counter) Remind(ctx context.Context, ms int) error {
	every := (time.Duration(ms) * time.Millisecond).String()
	return client.RegisterActorReminder(ctx, &dapr.RegisterActorReminderRequest{
		ActorType: c.Type(), ActorID: c.ID(), Name: "r", DueTime: every, Period: every, Data: []byte(`{"note":"hello"}`)})
}

// ReminderCall is what the SDK runs for every reminder; it gives no context and does not save the state afterwards.
func (c *Counter) ReminderCall(name string, data []byte, dueTime, period string) {
	ctx := context.Background()
	_, err := add(ctx, c, "reminded", 1)
	if err = errors.Join(err, c.GetStateManager().Set(ctx, "note", json.RawMessage(data)), c.SaveState(ctx)); err != nil {
		fmt.Fprintln(os.Stderr, "reminder", name, err)
	}
}

func (c *Counter) Tick(ctx context.Context, ms int) error {
	every := (time.Duration(ms) * time.Millisecond).String()
	return client.RegisterActorTimer(ctx, &dapr.RegisterActorTimerRequest{
		ActorType: c.Type(), ActorID: c.ID(), Name: "t", DueTime: every, Period: every, CallBack: "OnTick"})
}

func (c *Counter) OnTick(ctx context.Context) error {
	_, err := add(ctx, c, "ticks", 1)
	return errors.Join(err, c.SaveState(ctx))
}

func (c *Counter) Stop(ctx context.Context) error {
	return errors.Join(
		client.UnregisterActorReminder(ctx, &dapr.UnregisterActorReminderRequest{ActorType: c.Type(), ActorID: c.ID(), Name: "r"}),
		client.UnregisterActorTimer(ctx, &dapr.UnregisterActorTimerRequest{ActorType: c.Type(), ActorID: c.ID(), Name: "t"}))
}

func (c *Counter) Seen(ctx context.Context) (*Seen, error) {
	reminded, err1 := load[int](ctx, c, "reminded")
	ticks, err2 := load[int](ctx, c, "ticks")
	note, err3 := load[json.RawMessage](ctx, c, "note")
	return &Seen{reminded, ticks, note}, errors.Join(err1, err2, err3)
}

// Fail has a result besides the error, because the SDK drops the error of a method that returns nothing else.
func (c *Counter) Fail(context.Context) (string, error) { return "", errors.New("failed on purpose") }
func (c *Counter) Relay(ctx context.Context, id string) (int, error) {
	return proxy(id).Increment(ctx, 1)
}

func call(method, id, arg string) (any, error) {
	ctx, p := context.Background(), proxy(id)
	n, _ := strconv.Atoi(arg)
	switch method {
	case "Increment":
		return p.Increment(ctx, n)
	case "Get":
		return p.Get(ctx)
	case "Remind":
		return nil, p.Remind(ctx, n)
	case "Tick":
		return nil, p.Tick(ctx, n)
	case "Stop":
		return nil, p.Stop(ctx)
	case "Seen":
		return p.Seen(ctx)
	case "Fail":
		return p.Fail(ctx)
	case "Relay":
		return p.Relay(ctx, arg)
	}
	return nil, errors.New("no such method")
}

func main() {
	var err error
	if client, err = dapr.NewClient(); err == nil && os.Args[1] == "serve" {
		service := daprd.NewService(":" + os.Getenv("APP_PORT"))
		service.RegisterActorImplFactoryContext(func() actor.ServerContext { return &Counter{} })
		err = service.Start()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := append(strings.Fields(lines.Text()), "")
		answer := map[string]any{}
		if result, err := call(words[0], words[1], words[2]); err != nil {
			answer["error"] = err.Error()
		} else {
			answer["result"] = result
		}
		json.NewEncoder(os.Stdout).Encode(answer)
	}
}
