package ringfort

// Keeps the requests for a table with `quorum: local` in one region, because other regions know neither its latest writes nor its idempotency keys.

import (
	"cmp"
	"slices"
	"time"
)

// regions is guarded by the cluster's mutex.
type regions struct {
	ofTable  map[string]string // the region of each table with `quorum: local`
	ofMember map[string]string // by the advertised host and port
}

func (r *regions) of(n *node) string {
	return cmp.Or(n.region, r.ofMember[n.address], r.ofMember[n.authority])
}

// take pins a table to the region of the first node that responded. It returns false if this ring comes from another region.
func (r *regions) take(table string, from *node, read *ring) bool {
	for _, one := range read.Nodes {
		r.ofMember[one.Client] = one.Region
	}
	from.region = read.Region
	if read.LocalTo != "" && cmp.Or(r.ofTable[table], read.Region) != read.Region {
		return false
	}
	if delete(r.ofTable, table); read.LocalTo != "" && read.spansRegions() {
		r.ofTable[table] = read.Region
	}
	return true
}

// nodesFor returns the nodes that may receive the request, in order of preference. If the region matters and a node is not
// in the ring, such as a gateway, its region is looked up in the background.
func (c *cluster) nodesFor(r *request) []*node {
	c.mu.Lock()
	defer c.mu.Unlock()
	nodes := append(make([]*node, 0, len(r.nodes)+len(c.config.URLs)+len(c.members)), r.nodes...)
	nodes = c.names.appendNodes(c.names.appendNodes(nodes, c.config.URLs), c.members)
	region := c.regions.ofTable[r.table]
	if region == "" {
		return nodes
	}
	for _, n := range nodes {
		if c.regions.of(n) == "" && !time.Now().Before(n.regionDue) {
			n.regionDue = time.Now().Add(probeEvery)
			go c.askRegion(n, r.credential)
		}
	}
	return slices.DeleteFunc(nodes, func(n *node) bool { return c.regions.of(n) != region })
}

func (c *cluster) askRegion(n *node, as credential) {
	if read, err := decode[struct{ Region string }](c.ask(n, as, ringPath, nil)); err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		n.region = read.Region
	}
}
