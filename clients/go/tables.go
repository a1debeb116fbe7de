package ringfort

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
)

// changeTable creates or drops a table. It returns false if the error has the code otherwise, unless an earlier attempt of this call caused that.
func (c *Client) changeTable(ctx context.Context, name string, r request, otherwise string) (bool, error) {
	r.path, r.changedTable, r.repeatable = "/admin/v1/tables/"+url.PathEscape(name), name, true
	if err := c.meetMembers(ctx, &r); err != nil {
		return false, err
	}
	answer, err := c.send(ctx, r)
	if _, err = decode[struct{}](answer, err); problemOf(err).Code == otherwise {
		return answer.inDoubt, nil
	}
	return err == nil, err
}

// CreateTable creates a table with the settings of a table definition, such as {"ttl": "30m"}. It needs the role admin.
// If the table already exists, it stays unchanged, and created is false.
func (c *Client) CreateTable(ctx context.Context, name string, settings map[string]any) (created bool, err error) {
	definition := map[string]any{"version": 1, "table": name}
	maps.Copy(definition, settings)
	body, err := json.Marshal(definition) // JSON is YAML
	if err != nil {
		return false, err
	}
	r := request{operation: "create_table", method: http.MethodPut, body: body, header: map[string]string{"If-None-Match": "*"}}
	return c.changeTable(ctx, name, r, "RF-PRECONDITION-FAILED")
}

// DropTable drops a table with all its items, which needs the role admin. If there is none, dropped is false.
func (c *Client) DropTable(ctx context.Context, name string) (dropped bool, err error) {
	return c.changeTable(ctx, name, request{operation: "drop_table", method: http.MethodDelete}, "RF-TABLE-NOT-FOUND")
}
