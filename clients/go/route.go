package ringfort

// Token-aware routing: finds the replicas of a key from the ring of GET /api/v1/ring.

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
)

const (
	ringPath = "/api/v1/ring"
	ringKeep = time.Minute // how long a ring is cached; it also shows which nodes are alive
)

type member struct {
	Name, State, Region string
	Client              string // the advertised host and port
	Alive               bool

	nRanges int // the number of token ranges of which it is a replica
}

// isAt reports whether the node, which has a URL from the application, is this member.
func (m *member) isAt(n *node) bool { return m.Client == n.address || m.Client == n.authority }

type ring struct {
	Region    string // of the node that responded
	LocalTo   string `json:"local_to"`
	Nodes     []*member
	HashSeed  string  `json:"hash_seed"`
	Tokens    [][]any // pairs of a token in hex and the index of its node
	Replicas  [][]int
	KeyGroups struct {
		Delimiter string
		Parts     int
	} `json:"key_groups"`

	seed   uint64
	ranges []tokenRange
	// near has the members in Region, by their advertised address. Other regions may lack writes that this one has acknowledged.
	near map[string]*member
}

type tokenRange struct {
	end      uint64
	replicas []*member // only those that are near
}

func hex64(text any) uint64 {
	digits, _ := text.(string)
	number, _ := strconv.ParseUint(digits, 16, 64)
	return number
}

// index converts the ring once into the form that lookups need.
func (r *ring) index() {
	r.seed, r.near = hex64(r.HashSeed), map[string]*member{}
	for _, one := range r.Nodes {
		if one.Region == r.Region && one.State != "left" {
			r.near[one.Client] = one
		}
	}
	r.ranges = make([]tokenRange, len(r.Replicas))
	for i, indexes := range r.Replicas {
		r.ranges[i].end = hex64(r.Tokens[i][0])
		for _, index := range indexes {
			if one := r.Nodes[index]; one.Region == r.Region {
				r.ranges[i].replicas = append(r.ranges[i].replicas, one)
				one.nRanges++
			}
		}
	}
	r.Tokens, r.Replicas = nil, nil
}

// replicas returns the replicas of a key, or none if the key is too long for the hash. Any node can then coordinate the request.
func (r *ring) replicas(key string) []*member {
	if r.KeyGroups.Parts != 0 {
		parts := strings.SplitN(key, r.KeyGroups.Delimiter, r.KeyGroups.Parts+1)
		key = strings.Join(parts[:min(len(parts), r.KeyGroups.Parts)], r.KeyGroups.Delimiter)
	}
	if len(key) > hashedMax || len(r.ranges) == 0 {
		return nil
	}
	token := xxh3([]byte(key), r.seed)
	at := sort.Search(len(r.ranges), func(i int) bool { return r.ranges[i].end > token })
	return r.ranges[at%len(r.ranges)].replicas
}

// distinguishes reports whether some of these nodes are better than others for some keys. They are
// not if the ring has none of them, or if each is a replica of everything.
func (r *ring) distinguishes(nodes []*node) bool {
	nKnown, nFull := 0, 0
	for _, n := range nodes {
		if one := cmp.Or(r.near[n.address], r.near[n.authority]); one != nil {
			if nKnown++; one.nRanges == len(r.ranges) {
				nFull++
			}
		}
	}
	return nKnown != 0 && nFull != len(nodes)
}

// mayExplain reports whether the ring is consistent with a response that names this replica. Replicas in other regions are not tracked.
func (r *ring) mayExplain(name string, replicas []*member) bool {
	return slices.ContainsFunc(replicas, func(one *member) bool { return one.Name == name }) ||
		slices.ContainsFunc(r.Nodes, func(one *member) bool { return one.Name == name && one.Region != r.Region })
}

func (r *ring) spansRegions() bool {
	return slices.ContainsFunc(r.Nodes, func(one *member) bool { return one.Region != r.Region })
}

// urls returns the URLs of the near members, in random order but with the dead ones last.
func (r *ring) urls() []string {
	var alive, dead []string
	for _, one := range r.near {
		if one.Alive {
			alive = append(alive, "https://"+one.Client)
		} else {
			dead = append(dead, "https://"+one.Client)
		}
	}
	shuffle(alive)
	return append(alive, dead...)
}

// readRing fetches the ring of the request's table, or only the members if it has no table, and caches what the client needs.
func (c *cluster) readRing(ctx context.Context, ask request) error {
	ask.method, ask.path = http.MethodGet, ringPath
	if ask.table != "" {
		ask.query = url.Values{"table": {ask.table}}
	}
	answer, err := c.send(ctx, ask)
	if err != nil {
		return err
	}
	read, err := decode[ring](answer, nil)
	if err == nil {
		read.index()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.firstRings, ask.table)
	if err != nil || !c.regions.take(ask.table, answer.node, &read) {
		return err
	}
	c.rings[ask.table], c.ringDue[ask.table] = &read, time.Now().Add(ringKeep)
	if c.config.Route {
		c.members, c.ringDue[""] = read.urls(), c.ringDue[ask.table]
	}
	return nil
}

// claimRing returns nil if the ring need not be read now. Otherwise the caller reads it, and closes the returned channel. The ring
// shows whether the client must stay in one region, so all calls wait for the first read. isRepeat means that this read has failed.
func (c *cluster) claimRing(ctx context.Context, table string) (read chan struct{}, isRepeat bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if first := c.firstRings[table]; first != nil {
		c.mu.Unlock()
		select {
		case <-first:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	isRepeat = c.firstRings[table] != nil
	isFirst := c.ringDue[table].IsZero() || isRepeat
	if !isFirst && time.Now().Before(c.ringDue[table]) {
		return nil, false
	}
	c.ringDue[table] = time.Now().Add(time.Second)
	read = make(chan struct{})
	if isFirst {
		c.firstRings[table] = read
	}
	return read, isRepeat
}

// currentRing returns the ring of the request's table, and rereads it when that is due. It returns nil if there is no choice of nodes.
func (c *cluster) currentRing(ctx context.Context, next *request) (*ring, error) {
	if !c.config.Route && (next.table == "" || c.names.isOneHost(ctx, c.config.URLs)) {
		return nil, nil
	}
	if read, isRepeat := c.claimRing(ctx, next.table); read != nil {
		defer close(read)
		// When the first read has failed, all calls that waited for it repeat it. The queue limits their connections.
		err := c.readRing(ctx, request{table: next.table, timeout: next.timeout, preparesWrite: next.isWrite(), skipsQueue: next.skipsQueue || !isRepeat})
		if err != nil && problemOf(err).Status == 0 { // a rejection is ignored here, since the request will get its own
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rings[next.table], nil
}

// meetMembers refreshes the members before a request that any node may serve, so that a routing client survives the loss of its configured URLs.
func (c *cluster) meetMembers(ctx context.Context, next *request) error {
	_, err := c.currentRing(ctx, next)
	return err
}

// route returns the live replicas of the key that the client may use, in order of preference, and all its replicas. Updates follow
// the order of the ring, since one coordinator can combine their writes.
func (c *cluster) route(known *ring, key string, isUpdate bool) (preferred []*node, replicas []*member) {
	if known == nil {
		return nil, nil
	}
	if c.config.Route {
		var urls []string
		replicas = known.replicas(key)
		for _, one := range replicas {
			if one.Alive {
				urls = append(urls, "https://"+one.Client)
			}
		}
		if !isUpdate {
			shuffle(urls)
		}
		return c.names.appendNodes(nil, urls), replicas
	}
	given := c.names.appendNodes(nil, c.config.URLs)
	if !known.distinguishes(given) {
		return nil, nil
	}
	replicas = known.replicas(key)
	place := func(n *node) int {
		return slices.IndexFunc(replicas, func(one *member) bool { return one.Alive && one.isAt(n) })
	}
	preferred = slices.DeleteFunc(given, func(n *node) bool { return place(n) < 0 })
	if isUpdate {
		slices.SortStableFunc(preferred, func(a, b *node) int { return place(a) - place(b) })
	}
	return preferred, replicas
}

// sendToKey sends the request to a replica of the key, if the client can reach one.
func (c *Client) sendToKey(ctx context.Context, key string, r request) (*response, error) {
	r.table, r.timeout, r.isAboutItems, r.skipsQueue = c.table, c.hurry, true, r.skipsQueue || c.skipsQueue
	known, err := c.currentRing(ctx, &r)
	if err != nil {
		return nil, err
	}
	var replicas []*member
	r.nodes, replicas = c.route(known, key, r.method == http.MethodPatch)
	answer, err := c.send(ctx, r)
	if err != nil || len(replicas) == 0 {
		return answer, err
	}
	for name := range strings.SplitSeq(answer.header.Get("Ringfort-Replicas"), ",") {
		if name != "" && !known.mayExplain(name, replicas) { // the replicas of the key have changed
			c.mu.Lock()
			if soon := time.Now().Add(time.Second); soon.Before(c.ringDue[c.table]) {
				c.ringDue[c.table] = soon
			}
			c.mu.Unlock()
		}
	}
	return answer, nil
}
