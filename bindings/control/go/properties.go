// SPDX-License-Identifier: BSD-2-Clause-Patent

// Pool properties, between dmg's names and words and the numbers of messages. The server checks ranges.

package control

import (
	"context"
	"strconv"
	"strings"
)

var (
	getProperties = method{path: "/mgmt.MgmtSvc/PoolGetProp", request: "mgmt.PoolGetPropReq", reply: "mgmt.PoolGetPropResp"}
	setProperties = method{path: "/mgmt.MgmtSvc/PoolSetProp", request: "mgmt.PoolSetPropReq", reply: "mgmt.PoolSetPropResp", changes: true}
)

// Properties of a pool, by the names of `dmg pool get-prop`. A value is a word, or a number without a unit:
// {"reclaim": "disabled", "space_rb": "10"}.
type Properties map[string]string

type property struct {
	name       string
	number     uint32
	choices    []choice
	isText     bool
	isReadOnly bool
}

type choice struct {
	word  string
	value uint64
}

// GetPoolProperties returns these properties, or all.
func (c *Client) GetPoolProperties(ctx context.Context, pool string, names ...string) (Properties, error) {
	if len(names) == 0 {
		names = propertyNames()
	}
	var wanted []fields
	known := map[uint32]property{}
	for _, name := range names {
		it, err := findProperty(name)
		if err != nil {
			return nil, err
		}
		known[it.number] = it
		wanted = append(wanted, fields{"number": it.number})
	}
	var reply struct {
		Properties []struct {
			Number uint32  `json:"number"`
			Text   *string `json:"strval"`
			Value  *uint64 `json:"numval"`
		} `json:"properties"`
	}
	if err := c.call(ctx, getProperties, fields{"id": pool, "properties": wanted}, &reply); err != nil {
		return nil, err
	}
	found := Properties{}
	for _, got := range reply.Properties {
		if it, ok := known[got.Number]; ok && got.Text != nil {
			found[it.name] = *got.Text
		} else if ok && got.Value != nil {
			found[it.name] = it.print(*got.Value)
		}
	}
	return found, nil
}

// SetPoolProperties sets properties.
func (c *Client) SetPoolProperties(ctx context.Context, pool string, properties Properties) error {
	encoded, err := properties.encode()
	if err != nil {
		return err
	}
	return c.change(ctx, &search{method: setProperties}, pool, fields{"properties": encoded}, nil)
}

func (p Properties) encode() ([]fields, error) {
	var encoded []fields
	for name, text := range p {
		it, err := findProperty(name)
		if err != nil {
			return nil, err
		}
		if err := it.check(text); err != nil {
			return nil, err
		}
		if it.isText {
			encoded = append(encoded, fields{"number": it.number, "strval": text})
			continue
		}
		value, err := it.parse(text)
		if err != nil {
			return nil, err
		}
		encoded = append(encoded, fields{"number": it.number, "numval": value})
	}
	return encoded, nil
}

// check refuses what the server would accept, but ignore or misread.
func (p property) check(text string) error {
	switch {
	case p.name == "owner" || p.name == "group":
		return failure(DerInval, "pool property %s is read-only; choose it with User and Group of PoolSpec", p.name)
	case p.isReadOnly:
		return failure(DerInval, "pool property %s is read-only; leave it out", p.name)
	case p.name == "label" && asUUID(text) != "":
		return failure(DerInval, "label %q has the form of a UUID, so it would not name its pool; choose another", text)
	}
	return nil
}

func (p property) parse(text string) (uint64, error) {
	var words []string
	for _, it := range p.choices {
		if it.word == text {
			return it.value, nil
		}
		words = append(words, it.word)
	}
	if len(words) > 0 {
		return 0, failure(DerInval, "pool property %s: %q is invalid; expected one of %s", p.name, text, strings.Join(words, ", "))
	}
	value, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, failure(DerInval, "pool property %s: %q is invalid; expected a whole number, without a unit", p.name, text)
	}
	return value, nil
}

func (p property) print(value uint64) string {
	for _, it := range p.choices {
		if it.value == value {
			return it.word
		}
	}
	return strconv.FormatUint(value, 10)
}

func findProperty(name string) (property, error) {
	for _, it := range propertyTable {
		if it.name == name {
			return it, nil
		}
	}
	return property{}, failure(DerInval, "unknown pool property %q (there are: %s)", name, strings.Join(propertyNames(), ", "))
}

func propertyNames() []string {
	var names []string
	for _, it := range propertyTable {
		names = append(names, it.name)
	}
	return names
}
