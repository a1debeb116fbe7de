package ringfort

// The reader of a table's changes. The logs of the members say which keys have changed, and a read says what they hold now.
// docs/changes.md has the rules, which all readers share.

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

const (
	feedRest    = 200 * time.Millisecond // between rounds that leave nothing to read
	membersKeep = time.Second
	cursorEvery = 5 * time.Second // without a change: the logs go on for other tables
	outagePause = time.Second     // at most
	slowLog     = time.Second     // a log that takes so long to fail holds the others up
	skipLog     = 5 * time.Second // for which it is then left out
	readsMax    = 512             // in one batch
)

// ChangeKind says what a line of a feed means.
type ChangeKind string

const (
	// ChangeItem means that Key holds Item now.
	ChangeItem ChangeKind = "item"
	// ChangeDeleted means that Key holds nothing.
	ChangeDeleted ChangeKind = "deleted"
	// ChangeBegin begins a listing. The items up to ChangeEnd are all that there are, so drop the other keys.
	ChangeBegin ChangeKind = "begin"
	// ChangeEnd ends a listing.
	ChangeEnd ChangeKind = "end"
	// ChangeCursor has a Cursor, to be saved together with what came before it. The changes up to Time have come.
	ChangeCursor ChangeKind = "cursor"
)

// Change is a line of a feed.
type Change struct {
	Kind   ChangeKind
	Key    string
	Item   *Item
	Cursor string
	Time   time.Time
}

// ChangesOptions are those of Changes.
type ChangesOptions struct {
	// Cursor is that of an earlier Change. Without it, or when the nodes' logs no longer reach back to it, the table is listed first.
	Cursor string
	// Prefix follows only keys that begin with it.
	Prefix string
	// Once ends with a cursor when all changes so far have come.
	Once bool
}

type logPage struct {
	Changes []struct {
		wireKey
		Version string
	}
	Position      string
	AtEnd         bool `json:"at_end"`
	Gap           bool
	Time, Horizon int64
	MemberID      string `json:"member_id"`
	TableID       string `json:"table_id"`
}

type feed struct {
	*Client
	prefix    string
	each      func(Change) error
	cursor    cursor
	known     known
	members   []member // without those that have left
	replicas  int
	localTo   string // another region of a `local` table has other states, so it counts as another table
	ringDue   time.Time
	cursorDue time.Time
	logDue    map[string]time.Time // by the id of a member that hangs
}

// Changes calls each with the last state of every key that changes, at least once, until that returns an error or the context ends.
// Once it has begun, it waits out any outage.
func (c *Client) Changes(ctx context.Context, options *ChangesOptions, each func(Change) error) error {
	o := orZero(options)
	saved, err := parseCursor(o.Cursor, o.Prefix)
	f := &feed{Client: c, prefix: o.Prefix, each: each, cursor: saved, logDue: map[string]time.Time{}}
	for ended := false; err == nil && !ended; {
		if err = f.readMembers(ctx); err == nil && f.cursor.Table == "" {
			err = f.listTable(ctx)
		} else if err == nil {
			ended, err = f.followLogs(ctx, o.Once)
		}
	}
	return err
}

// insist repeats a request during an outage, once the feed has begun.
func (f *feed) insist(ctx context.Context, send func() error) error {
	for {
		if err := send(); f.members == nil || !passes(err) {
			return err
		}
		if err := sleep(ctx, randomBelow(outagePause)); err != nil {
			return err
		}
	}
}

// readMembers lets a new member hold the horizon where it is, until it was read to its end.
func (f *feed) readMembers(ctx context.Context) error {
	if time.Now().Before(f.ringDue) {
		return nil
	}
	var read *ring
	err := f.insist(ctx, func() (err error) {
		read, err = f.readRing(ctx, request{table: f.table, key: f.prefix, ofFeed: true})
		return err
	})
	if err != nil {
		return err
	}
	f.members, f.replicas, f.ringDue = nil, read.N, time.Now().Add(membersKeep)
	f.localTo = read.LocalTo
	horizon := f.cursor.horizon()
	for _, one := range read.Nodes {
		if one.State != "left" {
			f.members = append(f.members, one)
			if _, ok := f.cursor.Members[one.ID]; !ok {
				f.cursor.Members[one.ID] = place{horizon: horizon}
			}
		}
	}
	return nil
}

// readLog returns nil if the member cannot answer now, which holds nothing up. It may not know a new table yet.
func (f *feed) readLog(ctx context.Context, of member, position string, horizon int64) (*logPage, error) {
	began := time.Now()
	if !of.Alive || began.Before(f.logDue[of.ID]) {
		return nil, nil
	}
	query := url.Values{"member": {of.Name}, "position": {position}, "prefix": {f.prefix}, "newer_than": {strconv.FormatInt(horizon, 10)}}
	page, err := decode[logPage](f.send(ctx, request{method: http.MethodGet, path: f.tablePath() + "/log", query: query, tries: 2,
		table: f.table, key: f.prefix, ofFeed: true}))
	if err != nil && time.Since(began) >= slowLog {
		f.logDue[of.ID] = time.Now().Add(skipLog)
	}
	problem := problemOf(err)
	switch {
	case err == nil && page.MemberID == of.ID:
		return &page, nil
	case err == nil || passes(err) || problem.Status >= 500 || problem.Code == "RF-TABLE-NOT-FOUND" || problem.Code == "RF-NODE-NOT-FOUND":
		return nil, ctx.Err()
	case problem.Code == "RF-ROUTE-NOT-FOUND":
		problem.Detail = "it, or the node that was asked, runs a release without a change log"
	}
	problem.Detail = "cannot read the log of " + of.Name + ": " + problem.Detail
	return nil, err
}

func (f *feed) giveCursor() error {
	f.cursorDue = time.Now().Add(cursorEvery)
	return f.each(f.cursor.line())
}

// listTable takes the ends of the logs first, so a write during the listing is read afterwards.
func (f *feed) listTable(ctx context.Context) error {
	for _, one := range f.members {
		page, err := f.readLog(ctx, one, "end", 0)
		for page != nil && !page.AtEnd {
			page, err = f.readLog(ctx, one, page.Position, 0)
		}
		if err != nil {
			return err
		}
		if page != nil {
			f.cursor.pass(page)
			f.cursor.Table = page.TableID + f.localTo
		}
	}
	if f.cursor.Table == "" {
		return sleep(ctx, feedRest)
	}
	f.known = known{}
	if err := f.giveItems(ctx); err != nil {
		return err
	}
	return f.giveCursor()
}

func (f *feed) giveItems(ctx context.Context) error {
	if err := f.each(Change{Kind: ChangeBegin}); err != nil {
		return err
	}
	for o := (ListOptions{Prefix: f.prefix, Values: true, Limit: pageMax}); ; {
		var page *Page
		if err := f.insist(ctx, func() (err error) { page, err = f.Page(ctx, &o); return err }); err != nil {
			return err
		}
		for _, item := range page.Items {
			if err := f.each(Change{Kind: ChangeItem, Key: item.Key, Item: item}); err != nil {
				return err
			}
		}
		if o.Cursor = page.Cursor; o.Cursor == "" {
			return f.each(Change{Kind: ChangeEnd})
		}
	}
}

// readLogs reads a page of each log. After a gap the cursor has no table.
func (f *feed) readLogs(ctx context.Context) (pages []*logPage, err error) {
	horizon := f.cursor.horizon()
	for _, one := range f.members {
		page, err := f.readLog(ctx, one, f.cursor.Members[one.ID].position, horizon)
		if err != nil {
			return nil, err
		}
		if page != nil && (page.Gap || page.TableID+f.localTo != f.cursor.Table) {
			f.cursor.Table = ""
			return nil, sleep(ctx, feedRest) // members may differ for a while
		}
		if page != nil {
			pages = append(pages, page)
		}
	}
	return pages, nil
}

// advance moves the cursor behind the pages.
func (f *feed) advance(pages []*logPage) (hasCaughtUp, rests bool) {
	ends, up, present := 0, 0, map[string]place{}
	var earliest int64
	for _, page := range pages {
		f.cursor.pass(page)
		earliest = least(either(earliest, page.Time), page.Time)
		if page.AtEnd {
			ends++
		}
	}
	for _, one := range f.members {
		present[one.ID] = f.cursor.Members[one.ID]
		if one.Alive {
			up++
		}
	}
	if ends == len(f.members) { // until then, a member that has left holds the horizon for the rows that only it had
		f.cursor.Members = present
	}
	hasCaughtUp = ends != 0 && ends == up
	if hasCaughtUp && earliest > f.cursor.Time {
		f.cursor.Time = earliest
	}
	return hasCaughtUp, ends == len(pages)
}

func (f *feed) followLogs(ctx context.Context, once bool) (ended bool, err error) {
	pages, err := f.readLogs(ctx)
	if err != nil || f.cursor.Table == "" {
		return false, err
	}
	var reads []Op
	wanted := map[string]bool{}
	for _, page := range pages {
		for _, change := range page.Changes {
			if key := change.key(); !wanted[key] && (change.Version == "" || f.known.get(key).version < change.Version) {
				// A row that only one replica has must be found now: its later copies may be too old to be named again.
				wanted[key], reads = true, append(reads, Op{wireOp{wireKey: change.wireKey, Op: "get", R: f.replicas}})
			}
		}
	}
	if err := f.readItems(ctx, reads); err != nil {
		return false, err
	}
	hasCaughtUp, rests := f.advance(pages)
	if ended = once && hasCaughtUp; ended || !time.Now().Before(f.cursorDue) {
		err = f.giveCursor()
	}
	if err == nil && rests && !ended {
		err = sleep(ctx, feedRest)
	}
	return ended, err
}

// readItems gives a line for each read, however long that takes.
func (f *feed) readItems(ctx context.Context, reads []Op) error {
	for most := readsMax; len(reads) != 0; {
		batch := reads[:least(len(reads), most)]
		var results []Result
		err := f.insist(ctx, func() (err error) { results, _, err = f.batch(ctx, request{ofFeed: true}, batch, ""); return err })
		if problemOf(err).Status == 413 && len(batch) > 1 {
			most = len(batch) / 2
			continue
		}
		reads = reads[len(batch):]
		waits := false
		for i := 0; err == nil && i < len(batch); i++ {
			read, result, problem := batch[i], results[i], problemOf(results[i].Err)
			switch {
			case result.Item != nil || errors.Is(result.Err, ErrNotFound):
				err = f.giveItem(read.wire.key(), result.Item)
				continue
			case problem.Status == 413 && len(batch) > 1:
				most = len(batch) / 2
			case read.wire.R != 0 && problem.Status != 429:
				read.wire.R, read.wire.Consistency = 0, string(Strong)
			case problem.Retryable:
				waits = true
			default:
				err = result.Err
			}
			reads = append(reads, read)
		}
		if err == nil && waits {
			err = sleep(ctx, randomBelow(outagePause))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *feed) giveItem(key string, item *Item) error {
	change := Change{Kind: ChangeItem, Key: key, Item: item}
	if item == nil {
		if change.Kind = ChangeDeleted; f.known.get(key).deleted {
			return nil
		}
	}
	f.known.set(key, lastLine{orZero(item).Version, item == nil})
	f.cursorDue = time.Time{}
	return f.each(change)
}
