package ringfort

// What the reader of a feed remembers.

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
)

const (
	cursorFormat = "1"
	knownBytes   = 16 << 20 // of each of the two generations of remembered keys
	entryBytes   = 200      // that such a key takes besides its text
)

// cursor says how far each member's log was read.
type cursor struct {
	Table   string           `json:"table"` // its id; without one, the table has to be listed
	Prefix  string           `json:"prefix"`
	Time    int64            `json:"time"`
	Members map[string]place `json:"members"` // by id
}

type place struct {
	position string
	horizon  int64
}

func (p place) MarshalJSON() ([]byte, error) { return json.Marshal([]any{p.position, p.horizon}) }

func (p *place) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &[]any{&p.position, &p.horizon})
}

func parseCursor(text, prefix string) (cursor, error) {
	fresh := cursor{Prefix: base64.RawURLEncoding.EncodeToString([]byte(prefix)), Members: map[string]place{}}
	if text = strings.TrimSpace(text); text == "" {
		return fresh, nil
	}
	var saved cursor
	content, err := base64.RawURLEncoding.DecodeString(text[1:])
	if err != nil || text[:1] != cursorFormat || json.Unmarshal(content, &saved) != nil || saved.Members == nil {
		return fresh, errors.New("ringfort: the cursor is not the text of one that Changes has given")
	}
	if saved.Prefix != fresh.Prefix {
		return fresh, nil
	}
	return saved, nil
}

func (c *cursor) line() Change {
	return Change{Kind: ChangeCursor, Cursor: cursorFormat + base64.RawURLEncoding.EncodeToString(marshal(c)), Time: timeOf(c.Time)}
}

// horizon is the time up to which records can only be copies of what was read.
func (c *cursor) horizon() int64 {
	var lowest int64
	isFirst := true
	for _, one := range c.Members {
		if isFirst || one.horizon < lowest {
			lowest, isFirst = one.horizon, false
		}
	}
	return lowest
}

func (c *cursor) pass(page *logPage) {
	next := place{page.Position, c.Members[page.MemberID].horizon}
	if page.AtEnd {
		next.horizon = page.Horizon
	}
	c.Members[page.MemberID] = next
}

// known has the last line of each recent key.
type known struct {
	recent, older map[string]lastLine
	bytes         int
}

type lastLine struct {
	version string
	deleted bool
}

func (k *known) get(key string) lastLine {
	if last, ok := k.recent[key]; ok {
		return last
	}
	return k.older[key]
}

func (k *known) set(key string, last lastLine) {
	if k.recent == nil || k.bytes > knownBytes {
		*k = known{recent: map[string]lastLine{}, older: k.recent}
	}
	k.recent[key] = last
	k.bytes += len(key) + entryBytes
}
