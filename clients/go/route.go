package ringfort

// Token-aware routing: finds the replicas of a key from the ring of GET /api/v1/ring.

import (
	"context"
	"net/http"
	"net/url"
	"sort"
	"strconv"
	"strings"
	"time"
)

const (
	ringPath      = "/api/v1/ring"
	ringKeep      = time.Minute      // how long a ring is cached; it also shows which nodes are alive
	oneRegionKeep = 10 * time.Minute // the same for a client that does not route, in a single-region cluster
)

type member struct {
	Name, State, Region, Client string
	Alive                       bool
}

type ring struct {
	Region    string // of the node that responded
	LocalTo   string `json:"local_to"`
	Nodes     []member
	HashSeed  string  `json:"hash_seed"`
	Tokens    [][]any // pairs of a token in hex and the index of its node
	Replicas  [][]int
	KeyGroups struct {
		Delimiter string
		Parts     int
	} `json:"key_groups"`
}

func hex64(text any) uint64 {
	digits, _ := text.(string)
	number, _ := strconv.ParseUint(digits, 16, 64)
	return number
}

// replicas returns the replicas of a key, or none if the key is too long for the hash. Any node can then coordinate the request.
func (r *ring) replicas(key string) []member {
	if r != nil && r.KeyGroups.Parts != 0 {
		parts := strings.SplitN(key, r.KeyGroups.Delimiter, r.KeyGroups.Parts+1)
		key = strings.Join(parts[:least(len(parts), r.KeyGroups.Parts)], r.KeyGroups.Delimiter)
	}
	if r == nil || len(key) > hashedMax || len(r.Replicas) == 0 {
		return nil
	}
	token := xxh3([]byte(key), hex64(r.HashSeed))
	at := sort.Search(len(r.Tokens), func(i int) bool { return hex64(r.Tokens[i][0]) > token })
	var members []member
	for _, index := range r.Replicas[at%len(r.Tokens)] {
		members = append(members, r.Nodes[index])
	}
	return r.near(members)
}

// near filters out the members of other regions, which may lack writes that this region has acknowledged.
func (r *ring) near(members []member) []member {
	var kept []member
	for _, one := range members {
		if one.Region == r.Region {
			kept = append(kept, one)
		}
	}
	return kept
}

func (r *ring) spansRegions() bool { return len(r.near(r.Nodes)) != len(r.Nodes) }

// readRing fetches the ring of the request's table, or only the members if it has no table, and caches what the client needs.
func (c *cluster) readRing(ctx context.Context, ask request) (*ring, error) {
	ask.method, ask.path = http.MethodGet, ringPath
	if ask.table != "" {
		ask.query = url.Values{"table": {ask.table}}
	}
	answer, err := c.send(ctx, ask)
	if err != nil {
		return nil, err
	}
	read, err := decode[ring](answer, nil)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.firstRings, ask.table)
	if err != nil || !c.regions.take(ask.table, answer.node, &read) {
		return &read, err
	}
	c.ringDue[ask.table] = time.Now().Add(ringKeep)
	if c.config.Route {
		c.rings[ask.table], c.members, c.ringDue[""] = &read, aliveFirst(read.near(read.Nodes)), c.ringDue[ask.table]
	} else if !read.spansRegions() {
		c.ringDue[ask.table] = time.Now().Add(oneRegionKeep)
	}
	return &read, nil
}

// claimRing returns nil if the ring need not be read now. Otherwise the caller reads it, and closes the returned channel. The ring
// shows whether the client must stay in one region, so all calls wait for the first read.
func (c *cluster) claimRing(ctx context.Context, table string) chan struct{} {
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
	isFirst := c.ringDue[table].IsZero() || c.firstRings[table] != nil
	if !isFirst && time.Now().Before(c.ringDue[table]) {
		return nil
	}
	c.ringDue[table] = time.Now().Add(time.Second)
	read := make(chan struct{})
	if isFirst {
		c.firstRings[table] = read
	}
	return read
}

// currentRing returns the ring of the request's table, and rereads it when that is due. It returns nil unless the client routes.
func (c *cluster) currentRing(ctx context.Context, next *request) (*ring, error) {
	if !c.config.Route && (next.table == "" || len(c.config.URLs) == 1) {
		return nil, nil
	}
	if read := c.claimRing(ctx, next.table); read != nil {
		defer close(read)
		_, err := c.readRing(ctx, request{table: next.table, timeout: next.timeout, preparesWrite: next.isWrite()})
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

// sendToKey sends the request to a node that has the key, when the client routes.
func (c *Client) sendToKey(ctx context.Context, key string, r request) (*response, error) {
	r.table, r.key, r.timeout = c.table, key, c.hurry
	known, err := c.currentRing(ctx, &r)
	if err != nil {
		return nil, err
	}
	replicas, names := known.replicas(key), map[string]bool{}
	for _, one := range replicas {
		names[one.Name] = true
		if one.Alive {
			r.nodes = append(r.nodes, "https://"+one.Client)
		}
	}
	if r.method != http.MethodPatch { // updates keep their order of nodes, since one coordinator can combine their writes
		shuffle(r.nodes)
	}
	answer, err := c.sendStamped(ctx, r)
	if err != nil || len(replicas) == 0 {
		return answer, err
	}
	for name := range strings.SplitSeq(answer.header.Get("Ringfort-Replicas"), ",") {
		if name != "" && !names[name] { // the replicas of the key have changed
			c.mu.Lock()
			if soon := time.Now().Add(time.Second); soon.Before(c.ringDue[c.table]) {
				c.ringDue[c.table] = soon
			}
			c.mu.Unlock()
		}
	}
	return answer, nil
}
