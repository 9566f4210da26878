package app

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"

	"ringside"
)

type Range = ringside.Range

func putAll(turn *Turn, value any, names ...string) {
	for _, name := range names {
		must(turn.Items().Put(name, value))
	}
}

func numbered(format string, count int) (names []string) {
	for number := 0; number < count; number++ {
		names = append(names, fmt.Sprintf(format, number))
	}
	return names
}

func namesOf(turn *Turn, r Range) string { return strings.Join(result(turn.Items().Names(r)), " ") }

func TestItemsKeepTheirContent(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		want := map[string]any{"a/é +%?&#": "é😀<", "..": json.Number("12345678901234567891"), "/": nil,
			"bytes": []byte{0, 255}, "empty": []byte{}, "object": map[string]any{"n": 1.0}}
		run(func(turn *Turn) {
			for name, value := range want {
				putAll(turn, value, name)
			}
		})
		run(func(turn *Turn) {
			got, listed, many, names := map[string]any{}, map[string]any{}, map[string]any{}, []string{"missing"}
			decoded := func(item ringside.Item) (value any) { must(item.Decode(&value)); return value }
			for name := range want {
				var value any
				equal(t, result(turn.Items().Get(name, &value)), true)
				got[name], names = value, append(names, name)
			}
			for _, item := range result(turn.Items().List(Range{})) {
				listed[item.Name] = decoded(item)
			}
			for name, item := range result(turn.Items().GetMany(names...)) {
				many[name] = decoded(item)
			}
			equal(t, got, want)
			equal(t, listed, want)
			equal(t, many, want)
			equal(t, result(turn.Items().Get("missing", new(int))), false)
			_, err := turn.Items().Get("bytes", new(int))
			fails(t, err, `"bytes": its type is application/octet-stream`)
		})
	})
}

func TestRangesAreOrderedByBytes(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		run(func(turn *Turn) { putAll(turn, 1, "😀", "\uffee", "b", "a/2", "a/10", "a/+", "a", "B") })
		run(func(turn *Turn) {
			for r, want := range map[Range]string{
				{}:                                       "B a a/+ a/10 a/2 b \uffee 😀",
				{Prefix: "a/"}:                           "a/+ a/10 a/2",
				{Prefix: "a/", Start: "a/1"}:             "a/10 a/2",
				{Start: "a", End: "a/2"}:                 "a a/+ a/10",
				{Start: "a", End: "a/2", Reverse: true}:  "a/10 a/+ a",
				{After: "a/+", Limit: 2}:                 "a/10 a/2",
				{After: "a/10", Limit: 2, Reverse: true}: "a/+ a",
				{Start: "b", End: "b"}:                   "",
			} {
				equal(t, namesOf(turn, r), want)
			}
			equal(t, result(turn.Items().Count(Range{})), 8)
			equal(t, result(turn.Items().Count(Range{Prefix: "a", Start: "a/", End: "a/2"})), 2)
		})
	})
}

func TestATurnSeesItsOwnChangesInOrder(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		run(func(turn *Turn) { putAll(turn, 1, "a", "b/1", "b/2", "b/3", "c") })
		run(func(turn *Turn) {
			must(turn.Items().Delete("a"))
			must(turn.Items().DeleteRange(Range{Prefix: "b/", End: "b/3"}))
			putAll(turn, 2, "b/2")
			equal(t, namesOf(turn, Range{}), "b/2 b/3 c")
			putAll(turn, 3, "d")
			equal(t, result(turn.ItemsOf(turn.Key).Count(Range{})), 4)
			must(turn.Items().DeleteRange(Range{Start: "d"}))
		})
		run(func(turn *Turn) {
			equal(t, namesOf(turn, Range{}), "b/2 b/3 c")
			must(turn.Items().DeleteAll())
		})
		run(func(turn *Turn) { equal(t, namesOf(turn, Range{}), "") })
	})
}

func TestABadItemFailsOnlyItsCall(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		longest := strings.Repeat("é", 512)
		run(func(turn *Turn) {
			items := turn.Items()
			for _, name := range []string{"", "a\x00", "\xff", longest + "x"} {
				fails(t, items.Put(name, 1), "1 to 1024 bytes")
				fails(t, items.Delete(name), "1 to 1024 bytes")
			}
			fails(t, items.Put("large", make([]byte, 1<<20+1)), `"large" has 1048577 bytes`)
			fails(t, items.Put("nan", math.NaN()), "NaN")
			fails(t, items.DeleteRange(Range{}), "DeleteAll")
			fails(t, items.DeleteRange(Range{Prefix: "a", Limit: 1}), "only Prefix, Start and End")
			fails(t, items.DeleteRange(Range{Start: "b", End: "a"}), "swap them")
			_, err := items.List(Range{Start: "b", End: "a", Reverse: true})
			fails(t, err, "swap them")
			_, err = items.Count(Range{Start: "b", End: "a"})
			fails(t, err, "swap them")
			putAll(turn, make([]byte, 1<<20), longest)
		})
		run(func(turn *Turn) { equal(t, namesOf(turn, Range{End: longest + "\x00"}), longest) })
	})
}

func TestTheKeyCountsTowardsTheLengthOfAName(t *testing.T) {
	commit(t, strings.Repeat("é", 200)+strings.Repeat(":", 800), func(turn *Turn) {
		fails(t, turn.Items().Put(strings.Repeat("x", 601), 1), "2600 bytes")
		putAll(turn, 1, strings.Repeat("x", 600))
	})
}

func TestATurnCanReachItsLimitOfChangesAndListsSpanPages(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		names := numbered("%05d", 10_000)
		run(func(turn *Turn) {
			putAll(turn, 1, names...)
			fails(t, turn.Items().Delete("00000"), "10000 item changes")
		})
		run(func(turn *Turn) {
			equal(t, result(turn.Items().Names(Range{})), names)
			backwards := result(turn.Items().List(Range{Limit: 1001, Reverse: true}))
			equal(t, fmt.Sprint(len(backwards), " ", backwards[len(backwards)-1].Name), "1001 08999")
			equal(t, len(result(turn.Items().GetMany(names[:250]...))), 250)
		})
	})
}

func TestLargeItemsAndLongNamesAreReadInSeveralCalls(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		content, names, long := bytes.Repeat([]byte{7}, 1<<20-2), numbered("%02d", 17), numbered(strings.Repeat("é", 500)+"%d", 5)
		run(func(turn *Turn) {
			putAll(turn, content, names[:16]...)
			fails(t, turn.Items().Put("16", 1), "16777216 bytes")
		})
		run(func(turn *Turn) { putAll(turn, content, names[16]); putAll(turn, 1, long...) })
		run(func(turn *Turn) {
			equal(t, len(result(turn.Items().GetMany(names...))), 17)
			equal(t, len(result(turn.Items().GetMany(long...))), 5)
			equal(t, len(result(turn.Items().List(Range{Limit: 6}))), 6)
		})
	})
}

func TestItemChangesNeedNoCallOrOne(t *testing.T) {
	key := keyOf(t)
	equal(t, commit(t, key, func(turn *Turn) { putAll(turn, 1, "a", "b") }), "")
	equal(t, commit(t, key, func(turn *Turn) {
		turn.Append("log", 1)
		putAll(turn, strings.Repeat("x", 1000), numbered("%d", 100)...)
	}), "POST items")
	equal(t, commit(t, key, func(turn *Turn) {
		turn.Append("log", 2)
		putAll(turn, 1, "c", "d")
		equal(t, result(turn.Items().Count(Range{})), 104)
		equal(t, result(turn.Items().Get("c", new(int))), true)
	}), "POST items, GET items, GET items")
	equal(t, streamOf(key, "log"), "[1,2]")
}

func TestItemsThatWereSentForAReadAreRolledBack(t *testing.T) {
	rollBack(t, keyOf(t), func(turn *Turn) {
		putAll(turn, 1, "a")
		equal(t, namesOf(turn, Range{}), "a")
	})
	commit(t, keyOf(t), func(turn *Turn) { equal(t, namesOf(turn, Range{}), "") })
}

func TestAReadCannotMissChangesThatLeftWithTheHeaders(t *testing.T) {
	_, body := ask("POST", "/v1/route/"+escape(keyOf(t))+serve(func(turn *Turn, w http.ResponseWriter, _ *http.Request) error {
		putAll(turn, 1, "a")
		w.(http.Flusher).Flush()
		_, err := turn.Items().Count(Range{})
		fmt.Fprint(w, err)
		return nil
	}), "")
	equal(t, strings.HasSuffix(body, "read items before you write the response"), true)
}

func TestAnotherKeysItemsAreReadOverOneConnection(t *testing.T) {
	ask("PUT", "/v1/items/notes/first", "é", "Content-Type", "text/plain")
	check := func(turn *Turn, want []ringside.Item) {
		equal(t, result(turn.ItemsOf("notes").List(Range{})), want)
		for count := 0; count < 50; count++ {
			var text string
			equal(t, result(turn.ItemsOf("notes").Get("first", &text)), true)
			equal(t, text, "é")
		}
	}
	before := connections.Load()
	commit(t, keyOf(t), func(turn *Turn) {
		check(turn, []ringside.Item{{Name: "first", Type: "text/plain", Content: []byte("é")}})
	})
	equal(t, connections.Load()-before <= 1, true)
	check(&Turn{StoredItems: map[string]map[string]any{"notes": {"first": "é"}}},
		[]ringside.Item{{Name: "first", Type: "application/json", Content: []byte(`"é"`)}})
}

func TestGoroutinesCanShareATurn(t *testing.T) {
	withFakeAndDaemon(t, func(t *testing.T, run func(func(*Turn))) {
		run(func(turn *Turn) {
			var group sync.WaitGroup
			for _, name := range numbered("%d", 20) {
				group.Add(1)
				go func(name string) {
					defer group.Done()
					putAll(turn, 1, name)
					equal(t, result(turn.Items().Get(name, new(int))), true)
				}(name)
			}
			group.Wait()
		})
		run(func(turn *Turn) { equal(t, result(turn.Items().Count(Range{})), 20) })
	})
}
