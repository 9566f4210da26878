package app

import (
	"fmt"
	"strings"
	"testing"

	"ringside"
)

func storeLarge(key, letter string) {
	ask("PUT", "/v1/state/"+escape(key), `["`+strings.Repeat(letter, 100_000)+`"]`, "Content-Type", "application/json")
}

func firstLetter(turn *Turn) string { return (*turn.Value).([]any)[0].(string)[:1] }

func TestAnUnchangedLargeValueIsFetchedOnce(t *testing.T) {
	key := keyOf(t)
	for _, letter := range []string{"a", "b"} {
		storeLarge(key, letter)
		for _, want := range []string{"GET state", "", ""} {
			equal(t, commit(t, key, func(turn *Turn) {
				equal(t, firstLetter(turn), letter)
				turn.Broadcast("ann is typing")
			}), want)
			rollBack(t, key, func(turn *Turn) { (*turn.Value).([]any)[0] = strings.Repeat("x", 100_000) })
		}
	}
}

func TestACachedValueCanShrinkOrBeDeleted(t *testing.T) {
	var small any = "small"
	for name, value := range map[string]*any{"shrinks": &small, "deleted": nil} {
		key := keyOf(t) + name
		storeLarge(key, "a")
		commit(t, key, func(*Turn) {})
		change := func(turn *Turn) { turn.Value, turn.TTL, turn.Alarm = value, "1h", "1h" }
		equal(t, strings.Contains(commit(t, key, change), "GET"), false)
		commit(t, key, func(turn *Turn) { equal(t, turn.Value, value) })
		equal(t, strings.Contains(outboxOf(key), "alarm"), true)
	}
}

func TestTheCacheEvictsTheLeastRecentlyUsedValue(t *testing.T) {
	defer func(size int) { ringside.ValueCacheBytes = size }(ringside.ValueCacheBytes)
	ringside.ValueCacheBytes = 250_000
	for _, letter := range "abc" {
		storeLarge(fmt.Sprint(keyOf(t), letter), "x")
	}
	fetched := ""
	for _, letter := range "abacab" {
		if commit(t, fmt.Sprint(keyOf(t), letter), func(*Turn) {}) != "" {
			fetched += string(letter)
		}
	}
	equal(t, fetched, "abcb")
}
