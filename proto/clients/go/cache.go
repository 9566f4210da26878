package ringside

import (
	"container/list"
	"sync"
)

// ValueCacheBytes limits the memory for caching values that are too large for a header. 0 turns the cache off.
// Set it before you start serving.
var ValueCacheBytes = 32 << 20

var largeValues = valueCache{byKey: map[string]*list.Element{}}

// A valueCache keeps one version of each key's value, and evicts the least recently used.
// It holds JSON rather than decoded values, so that a handler's changes never reach another turn.
type valueCache struct {
	lock  sync.Mutex
	byKey map[string]*list.Element
	byUse list.List // of cachedValue, the most recently used first
	bytes int
}

type cachedValue struct {
	key, version string
	text         []byte
}

func (v cachedValue) size() int {
	const bookkeeping = 200
	return len(v.key) + cap(v.text) + bookkeeping
}

func (c *valueCache) get(key, version string) ([]byte, bool) {
	c.lock.Lock()
	defer c.lock.Unlock()
	element := c.byKey[key]
	if element == nil || element.Value.(cachedValue).version != version {
		return nil, false
	}
	c.byUse.MoveToFront(element)
	return element.Value.(cachedValue).text, true
}

func (c *valueCache) put(key, version string, text []byte) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if outdated := c.byKey[key]; outdated != nil {
		c.remove(outdated)
	}
	value := cachedValue{key, version, append([]byte{}, text...)} // a copy, without the spare capacity of the read buffer
	if value.size() > ValueCacheBytes {
		return
	}
	c.byKey[key] = c.byUse.PushFront(value)
	for c.bytes += value.size(); c.bytes > ValueCacheBytes; {
		c.remove(c.byUse.Back())
	}
}

func (c *valueCache) remove(element *list.Element) {
	value := c.byUse.Remove(element).(cachedValue)
	delete(c.byKey, value.key)
	c.bytes -= value.size()
}
