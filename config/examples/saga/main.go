// An order saga: reserve, pay, ship. A failure or a timeout undoes the earlier steps.
//
//	go build
//	ringside run -c app.yaml --state -- ./saga
//	ringside state set stock:tea '{"Free": 10}'
//	curl localhost:8080/orders/1 -d '{"Item": "tea", "Card": "good", "Address": "Cologne"}'
//	ringside state get order:1
//
// The card "declined" fails. The card "silent" never responds, so its order is listed at /admin until the timeout.
// Lines with the mark R exist only for ringside.
package main

import (
	"encoding/json"
	"flag"
	"log"
	"net/http"
	"os"

	"ringside" // R
)

var timeout = flag.String("timeout", "15m", "the time limit of a reservation and of a payment")

type Order struct{ Item, Card, Address, Step string }

type Result struct {
	Step string
	OK   bool
}

func step(t *ringside.Turn[Order], next string) {
	t.Value.Step = next
	t.Send("open-orders", "/index", next) // R
	t.Alarm = "off"
	switch stock := "stock:" + t.Value.Item; next {
	case "reserve":
		t.Send(stock, "/reserve", nil)
		t.Alarm = *timeout
	case "pay":
		t.Send("pay:"+t.Key, "/pay", t.Value)
		t.Alarm = *timeout
	case "ship": // has no timeout, because a parcel cannot be called back
		t.Send("ship:"+t.Key, "/ship", t.Value)
	case "done":
		t.Send(stock, "/sold", nil)
	case "failed": // each arrives after the step that it undoes, because messages between two keys keep their order
		t.Send("pay:"+t.Key, "/refund", nil)
		t.Send(stock, "/release", nil)
	}
}

func place(t *ringside.Turn[Order], order Order) error {
	if t.Value == nil { // a repeated request changes nothing
		t.Value = &order
		step(t, "reserve")
	}
	return nil
}

func result(t *ringside.Turn[Order], r Result) error {
	switch {
	case r.Step != t.Value.Step: // it comes after the timeout
	case r.OK:
		step(t, map[string]string{"reserve": "pay", "pay": "ship", "ship": "done"}[r.Step])
	default:
		step(t, "failed")
	}
	return nil
}

func expire(t *ringside.Turn[Order], _ any) error {
	step(t, "failed")
	return nil
}

type Stock struct {
	Free int
	Held map[string]bool // by order
}

func reserve(t *ringside.Turn[Stock], _ any) error {
	ok := t.Value != nil && t.Value.Free > 0
	if ok {
		if t.Value.Held == nil {
			t.Value.Held = map[string]bool{}
		}
		t.Value.Free--
		t.Value.Held[t.Sender] = true
	}
	t.Send(t.Sender, "/result", Result{"reserve", ok})
	return nil
}

func release(t *ringside.Turn[Stock], _ any) error {
	if t.Value != nil && t.Value.Held[t.Sender] {
		t.Value.Free++
		delete(t.Value.Held, t.Sender)
	}
	return nil
}

func sold(t *ringside.Turn[Stock], _ any) error {
	delete(t.Value.Held, t.Sender)
	return nil
}

// A real payment gives t.MessageID to the provider as the idempotency key.
func pay(t *ringside.Turn[string], order Order) error {
	if order.Card != "declined" {
		charged := "charged"
		t.Value = &charged
	}
	if order.Card != "silent" {
		t.Send(t.Sender, "/result", Result{"pay", t.Value != nil})
	}
	return nil
}

func refund(t *ringside.Turn[string], _ any) error {
	if t.Value != nil {
		*t.Value = "refunded"
	}
	return nil
}

func ship(t *ringside.Turn[any], order Order) error {
	t.Send(t.Sender, "/result", Result{"ship", order.Address != ""})
	return nil
}

// Open has the step of each open order, because keys cannot be selected by their value.
// Each step rewrites it, so a large shop would spread it over several keys.
type Open map[string]string // R

func index(t *ringside.Turn[Open], step string) error { // R
	if t.Value == nil { // R
		t.Value = &Open{} // R
	} // R
	(*t.Value)[t.Sender] = step             // R
	if step == "done" || step == "failed" { // R
		delete(*t.Value, t.Sender) // R
	} // R
	return nil // R
} // R

func admin(t *ringside.Turn[Open], w http.ResponseWriter, _ *http.Request) error {
	return json.NewEncoder(w).Encode(t.Value)
}

func nightly(t *ringside.Turn[Open], _ any) error {
	t.Append("reports", map[string]any{"Open": t.Value}, ringside.Options{"retention": "30d"})
	return nil
}

func main() {
	flag.Parse()
	http.Handle("/orders/", ringside.HandleJSON(place))
	http.Handle("/result", ringside.HandleJSON(result))
	http.Handle("/alarm", ringside.HandleJSON(expire))
	http.Handle("/reserve", ringside.HandleJSON(reserve))
	http.Handle("/release", ringside.HandleJSON(release))
	http.Handle("/sold", ringside.HandleJSON(sold))
	http.Handle("/pay", ringside.HandleJSON(pay))
	http.Handle("/refund", ringside.HandleJSON(refund))
	http.Handle("/ship", ringside.HandleJSON(ship))
	http.Handle("/index", ringside.HandleJSON(index)) // R
	http.Handle("/nightly", ringside.HandleJSON(nightly))
	http.Handle("/admin", ringside.Handle(admin))

	schedule := ringside.Options{"name": "nightly", "cron": "0 2 * * * Europe/Berlin"} // R
	if err := ringside.Send("open-orders", "/nightly", nil, schedule); err != nil {    // R
		log.Fatal(err) // R
	} // R
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
