package ringfort

// Which nodes have a key: the ring of GET /api/v1/ring.

import (
	"context"
	"net/http"
	"net/url"
	"sort"
	"strconv"
	"strings"
	"time"
)

const ringKeep = time.Minute // then it is read again: it says which nodes are alive

type member struct {
	ID, Name, State, Region, Client string
	Alive                           bool
}

type ring struct {
	Region    string // of the node that has answered
	LocalTo   string `json:"local_to"`
	Nodes     []member
	N         int
	HashSeed  string  `json:"hash_seed"`
	Tokens    [][]any // a position in hex, and the index of its node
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

// replicas returns none for a key that is too long for the hash: any node takes it.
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

// near leaves out the members of other regions, which may lack what this one has acknowledged.
func (r *ring) near(members []member) []member {
	var kept []member
	for _, one := range members {
		if one.Region == r.Region {
			kept = append(kept, one)
		}
	}
	return kept
}

func (c *cluster) takeRing(table string, read *ring) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rings[table], c.members = read, aliveFirst(read.near(read.Nodes))
	c.ringDue[table], c.ringDue[""] = time.Now().Add(ringKeep), time.Now().Add(ringKeep)
}

// currentRing reads the ring of a table when that is due, or with "" only the members. It is nil unless the client routes.
func (c *cluster) currentRing(ctx context.Context, table string, next *request) (*ring, error) {
	if !c.config.Route {
		return nil, nil
	}
	c.mu.Lock()
	known, isDue := c.rings[table], !time.Now().Before(c.ringDue[table])
	if isDue {
		c.ringDue[table] = time.Now().Add(time.Second)
	}
	c.mu.Unlock()
	if !isDue {
		return known, nil
	}
	ask := request{method: http.MethodGet, path: "/api/v1/ring", timeout: next.timeout, preparesWrite: next.method != http.MethodGet}
	if table != "" {
		ask.query = url.Values{"table": {table}}
	}
	answer, err := c.send(ctx, ask)
	if err != nil || answer.problem != nil {
		return known, err
	}
	read, err := decode[ring](answer, nil)
	if err != nil {
		return nil, err
	}
	c.takeRing(table, &read)
	return &read, nil
}

// meetMembers comes before a request that any node may get. A client that routes then outlives the nodes of its URLs.
func (c *cluster) meetMembers(ctx context.Context, next *request) error {
	_, err := c.currentRing(ctx, "", next)
	return err
}

// sendToKey sends the request to a node that has the key, when the client routes.
func (c *Client) sendToKey(ctx context.Context, key string, r request) (*response, error) {
	r.timeout = c.hurry
	known, err := c.currentRing(ctx, c.table, &r)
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
	if r.method != http.MethodPatch { // updates at one node share their writes
		shuffle(r.nodes)
	}
	answer, err := c.sendStamped(ctx, r)
	if err != nil || len(replicas) == 0 {
		return answer, err
	}
	for _, name := range strings.Split(answer.header.Get("Ringfort-Replicas"), ",") {
		if name != "" && !names[name] { // other nodes have the key now
			c.mu.Lock()
			if soon := time.Now().Add(time.Second); soon.Before(c.ringDue[c.table]) {
				c.ringDue[c.table] = soon
			}
			c.mu.Unlock()
		}
	}
	return answer, nil
}
