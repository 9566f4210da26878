// These tests need no daemon: go test
package main

import (
	"fmt"
	"testing"

	"ringside"
)

func orderAt(step string) *ringside.Turn[Order] {
	return &ringside.Turn[Order]{Key: "order:1", Value: &Order{Item: "tea", Step: step}}
}

// expect compares the order's step, its alarm, and the receiver and path of each message.
func expect(t *testing.T, turn *ringside.Turn[Order], want string) {
	t.Helper()
	got := fmt.Sprintf("%s alarm=%s", turn.Value.Step, turn.Alarm)
	for _, effect := range turn.Effects {
		got += fmt.Sprintf(" %s%s", effect["send"], effect["path"])
	}
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

const undone = "failed alarm=off open-orders/index pay:order:1/refund stock:tea/release"

func TestADeclinedCardUndoesTheOrder(t *testing.T) {
	turn := orderAt("pay")
	result(turn, Result{"pay", false})
	expect(t, turn, undone)
}

func TestAPaymentHasATimeoutThatUndoesTheOrder(t *testing.T) {
	turn := orderAt("reserve")
	result(turn, Result{"reserve", true})
	expect(t, turn, "pay alarm=15m open-orders/index pay:order:1/pay")
	turn = orderAt("pay")
	expire(turn, nil)
	expect(t, turn, undone)
}

func TestALateResultChangesNothing(t *testing.T) {
	turn := orderAt("failed")
	result(turn, Result{"pay", true})
	expect(t, turn, "failed alarm=")
}

func TestOnlyAReservedItemReturnsToTheStock(t *testing.T) {
	stock := &Stock{Free: 1}
	for _, handler := range []func(*ringside.Turn[Stock], any) error{reserve, release} {
		handler(&ringside.Turn[Stock]{Sender: "order:1", Value: stock}, nil)
		handler(&ringside.Turn[Stock]{Sender: "order:2", Value: stock}, nil)
	}
	if stock.Free != 1 || len(stock.Held) != 0 {
		t.Error(stock)
	}
}

func TestTheNightlyJobReportsTheOpenOrders(t *testing.T) {
	turn := &ringside.Turn[Open]{Value: &Open{"order:1": "pay"}}
	nightly(turn, nil)
	if got := fmt.Sprintf("%s %s", turn.Effects[0]["append"], turn.Effects[0]["json"]); got != `reports {"Open":{"order:1":"pay"}}` {
		t.Error(got)
	}
}
