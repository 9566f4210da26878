package ringside

import (
	"regexp"
	"strings"
	"time"
)

// These patterns follow ringside's parser, and must accept everything that it does.
const (
	number, zero, below60 = `(\d+(\.\d*)?|\.\d+)`, `(0+(\.0*)?|\.0+)`, `0*[0-5]?\d`

	termsPattern  = `(` + number + `([eE][+-]?\d{1,3})?([nuµμm]?s|[mhdwy]))+`                                    // 1h30m
	clockPattern  = `(` + number + ` days?, )?` + number + `:` + below60 + `\.?:(` + below60 + `(\.\d*)?|\.\d+)` // 1 day, 2:03:04
	periodPattern = `P(-?` + zero + `Y)?(-?` + zero + `M)?(-?` + number + `W)?(-?` + number + `D)?` +            // P1DT2H
		`(T(-?` + number + `H)?(-?` + number + `M)?(-?` + number + `S)?)?`
)

var (
	validDuration = regexp.MustCompile(`^[+-]?(0|` + termsPattern + `|` + clockPattern + `|` + periodPattern + `)$`)
	validTime     = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[Tt ]([01]\d|2[0-3]):[0-5]\d:([0-5]\d|60)(\.\d+)?([Zz]|[+-]([01]\d|2[0-3]):[0-5]\d)$`)
)

// SetTTL sets TTL, or returns an error and changes nothing if the text isn't a duration.
// Use it for text from a user or a model, because a typo that is assigned to the field fails the whole turn.
func (t *Turn[V]) SetTTL(text string) error { return t.setTTL(&t.TTL, "the TTL", text) }

// SetSocketTTL is like SetTTL, but sets SocketTTL.
func (t *Turn[V]) SetSocketTTL(text string) error {
	return t.setTTL(&t.SocketTTL, "the socket's TTL", text)
}

// SetAlarm is like SetTTL, but sets Alarm, and also accepts an RFC 3339 time and "off".
func (t *Turn[V]) SetAlarm(text string) error {
	return try(func() {
		if text = strings.Trim(text, " \t"); text != "" && text != "off" && !isDuration(text) && !isTime(text) {
			refuse("the alarm must be a duration such as 30s, a time with a zone such as 2030-01-02T03:04:05Z, or off, not %.60q", text)
		}
		t.set(&t.Alarm, text)
	})
}

func (t *Turn[V]) setTTL(field *string, name, text string) error {
	return try(func() {
		if text = strings.Trim(text, " \t"); text != "" && !isDuration(text) {
			refuse("%s must be a duration such as 30s, 15m or 7d, not %.60q", name, text)
		}
		t.set(field, text)
	})
}

func (t *Turn[V]) set(field *string, text string) {
	t.lock.Lock()
	defer t.lock.Unlock()
	t.checkOpen()
	*field = text
}

func isDuration(text string) bool {
	return validDuration.MatchString(text) && !strings.HasSuffix(text, "P") && !strings.HasSuffix(text, "T") // a period can't be empty
}

func isTime(text string) bool {
	match := validTime.FindStringSubmatch(text)
	if match == nil {
		return false
	}
	_, err := time.Parse("2006-01-02", match[1])
	return err == nil
}
