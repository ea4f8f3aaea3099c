// SPDX-License-Identifier: BSD-2-Clause-Patent

// daos_control.yml, read as dmg reads it. Values are taken from YAML's nodes by the type of their key.

package control

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"unicode/utf16"

	"gopkg.in/yaml.v3"
)

const (
	fileBytesMax = 16 << 20
	mergesMax    = 8
)

// Config says where a system is. The fields are the keys of daos_control.yml; one that is left empty has that key's default.
type Config struct {
	Name string
	// Port is that of hosts that name none.
	Port int
	// HostList has items such as host, host:port and node[1-4].
	HostList      []string
	AllowInsecure bool
	CACert        string
	Cert          string
	Key           string
}

func (c Config) withDefaults() Config {
	c.Name = orDefault(c.Name, "daos_server")
	c.Port = orDefault(c.Port, 10001)
	c.CACert = orDefault(c.CACert, "/etc/daos/certs/daosCA.crt")
	c.Cert = orDefault(c.Cert, "/etc/daos/certs/admin.crt")
	c.Key = orDefault(c.Key, "/etc/daos/certs/admin.key")
	return c
}

func orDefault[T comparable](value, fallback T) T {
	var zero T
	if value == zero {
		return fallback
	}
	return value
}

// Hosts is host:port of each host, once.
func (c Config) Hosts() ([]string, error) {
	port := c.withDefaults().Port
	var hosts []string
	for _, item := range c.HostList {
		more, err := expandHosts(item, port)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, more...)
	}
	if len(hosts) == 0 {
		return expandHosts("localhost", port)
	}
	return distinct(hosts), nil
}

// LoadConfig reads path or, if that is empty, $DAOS_CONTROL_CONFIG, ~/.daos_control.yml or /etc/daos/daos_control.yml. Without any, it
// returns the defaults.
func LoadConfig(path string) (Config, error) {
	if path == "" {
		path = findConfig()
	}
	if path == "" {
		return Config{}.withDefaults(), nil
	}
	content, _, err := readFile(path)
	if err != nil {
		return Config{}, failure(fileCode(err, DerNonexist), "configuration file: %v; name a readable daos_control.yml", err)
	}
	config, err := parseConfig(content)
	if err != nil {
		return Config{}, failure(DerInval, "%s %s", path, asError(err).Message)
	}
	return config.withDefaults(), nil
}

func findConfig() string {
	if path := os.Getenv("DAOS_CONTROL_CONFIG"); path != "" {
		return path
	}
	paths := []string{"/etc/daos/daos_control.yml"}
	if home := os.Getenv("HOME"); home != "" {
		paths = []string{home + "/.daos_control.yml", paths[0]}
	}
	for _, path := range paths {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// readFile reads at most one byte more than fileBytesMax.
func readFile(path string) ([]byte, fs.FileMode, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, 0, err
	}
	content, err := io.ReadAll(io.LimitReader(file, fileBytesMax+1))
	return content, info.Mode().Perm(), err
}

func fileCode(err error, missing Code) Code {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return missing
	case errors.Is(err, fs.ErrPermission):
		return DerNoPerm
	}
	return DerIo
}

func parseConfig(content []byte) (Config, error) {
	var config Config
	text, err := decodeText(content)
	if err != nil {
		return config, err
	}
	var document, second yaml.Node
	decoder := yaml.NewDecoder(strings.NewReader(text))
	if err := decoder.Decode(&document); err == io.EOF {
		return config, nil
	} else if err != nil {
		return config, failure(DerInval, "%s", strings.TrimPrefix(err.Error(), "yaml: "))
	}
	if decoder.Decode(&second) != io.EOF {
		return config, failure(DerInval, "has more after its first YAML document; remove that")
	}
	err = config.setAll(document.Content[0], "name", "port", "hostlist", "transport_config")
	return config, err
}

func decodeText(content []byte) (string, error) {
	if len(content) > fileBytesMax {
		return "", failure(DerInval, "is larger than %d MiB, and so no configuration", fileBytesMax>>20)
	}
	text := string(content)
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if len(content) >= 2 && order.Uint16(content) == 0xfeff {
			units := make([]uint16, len(content)/2)
			if binary.Read(bytes.NewReader(content), order, units) == nil && len(content)%2 == 0 {
				text = string(utf16.Decode(units))
			}
		}
	}
	text = strings.ToValidUTF8(strings.TrimPrefix(text, "\ufeff"), "\ufffd")
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	if strings.TrimSpace(text) == "" {
		return "", failure(DerInval, "is empty: fill it in or remove it")
	}
	for index, line := range strings.Split(text, "\n") {
		// Comments may be in any encoding.
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		code, _, _ := strings.Cut(line, " #")
		if strings.ContainsAny(code, "\x00\ufffd") {
			return "", failure(DerInval, "line %d: it isn't UTF-8; save the file as that", index+1)
		}
		if at := strings.IndexAny(code, "\u00a0\u200b\ufeff"); at >= 0 {
			return "", failure(DerInval, "line %d: it has the invisible character %U; type it anew", index+1, []rune(code[at:])[0])
		}
	}
	return strings.ReplaceAll(text, "\x00", ""), nil
}

// setAll takes the values of a mapping that may have these keys.
func (c *Config) setAll(node *yaml.Node, keys ...string) error {
	values, err := mapping(node, keys, 0)
	for _, key := range keys {
		if value := values[key]; err == nil && value != nil && !isNull(value) {
			err = c.set(key, value)
		}
	}
	return err
}

func (c *Config) set(key string, node *yaml.Node) error {
	switch {
	case key == "transport_config":
		// Sites copy the block from the server's file, with client_cert_dir.
		return c.setAll(node, "allow_insecure", "ca_cert", "cert", "key", "client_cert_dir")
	case key == "hostlist":
		return c.setHostList(node)
	case node.Kind != yaml.ScalarNode:
		return mistake(node, "key %q: expected a single value", key)
	}
	switch text := node.Value; key {
	case "name":
		if c.Name = text; len(text) < 1 || len(text) > 15 {
			return mistake(node, "key %q: a system name has 1 to 15 bytes, not %q", key, text)
		}
	case "port":
		text = strings.TrimPrefix(strings.TrimSpace(text), "+")
		port, err := strconv.ParseUint(text, 0, 16)
		isAmbiguous := len(text) > 1 && text[0] == '0' && strings.ContainsAny(text[1:2], "0123456789_")
		if c.Port = int(port); err != nil || port == 0 || isAmbiguous {
			return mistake(node, "key %q: expected a port from 1 to 65535", key)
		}
	case "allow_insecure":
		switch strings.ToLower(strings.TrimSpace(text)) {
		case "true", "yes", "y", "on":
			c.AllowInsecure = true
		case "false", "no", "n", "off":
		default:
			return mistake(node, "key %q: expected true or false", key)
		}
	case "ca_cert", "cert", "key":
		*map[string]*string{"ca_cert": &c.CACert, "cert": &c.Cert, "key": &c.Key}[key] = text
	}
	return nil
}

func (c *Config) setHostList(node *yaml.Node) error {
	if node.Kind != yaml.SequenceNode {
		return mistake(node, `key "hostlist": expected a list, such as [a, b]`)
	}
	for _, item := range node.Content {
		if item = followAlias(item); item.Kind != yaml.ScalarNode || isNull(item) {
			return mistake(item, `key "hostlist": expected a single value`)
		}
		if _, err := (Config{HostList: []string{item.Value}}).Hosts(); err != nil {
			return mistake(item, `key "hostlist": %s`, asError(err).Message)
		}
		c.HostList = append(c.HostList, item.Value)
	}
	return nil
}

func mapping(node *yaml.Node, keys []string, merges int) (map[string]*yaml.Node, error) {
	if node = followAlias(node); isNull(node) {
		return nil, nil
	}
	if node.Kind != yaml.MappingNode || merges > mergesMax {
		return nil, mistake(node, "expected a mapping of the keys %s", strings.Join(keys, ", "))
	}
	values := map[string]*yaml.Node{}
	var merged []*yaml.Node
	for at := 0; at < len(node.Content); at += 2 {
		key, value := node.Content[at], followAlias(node.Content[at+1])
		switch {
		case key.Value == "<<" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
		case key.Value == "<<":
			merged = append(merged, value)
		case !contains(keys, key.Value):
			return nil, mistake(key, "unknown key %q (keys allowed here: %s)", key.Value, strings.Join(keys, ", "))
		case values[key.Value] != nil:
			return nil, mistake(key, "key %q is given twice; remove one", key.Value)
		default:
			values[key.Value] = value
		}
	}
	for _, other := range merged {
		more, err := mapping(other, keys, merges+1)
		if err != nil {
			return nil, err
		}
		for key, value := range more {
			values[key] = orDefault(values[key], value)
		}
	}
	return values, nil
}

func followAlias(node *yaml.Node) *yaml.Node {
	return orDefault(node.Alias, node)
}

func isNull(node *yaml.Node) bool {
	return node.Kind == yaml.ScalarNode && node.Style == 0 && contains([]string{"", "~", "null"}, strings.ToLower(node.Value))
}

func contains[T comparable](list []T, wanted T) bool {
	for _, item := range list {
		if item == wanted {
			return true
		}
	}
	return false
}

func mistake(node *yaml.Node, format string, arguments ...any) error {
	return failure(DerInval, "line %d: %s", node.Line, failure(DerInval, format, arguments...).Message)
}
