// SPDX-License-Identifier: BSD-2-Clause-Patent

// Host lists: node[1-4],other:10001,[::1].

package control

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const (
	hostsMax  = 100_000
	rangesMax = 8
)

var (
	addressPattern = regexp.MustCompile(`^(\[[\w.:%-]*\]|[\w.%-]+)(?::(\d{1,10}))?$`)
	rangePattern   = regexp.MustCompile(`^(\d{1,10})(?:-(\d{1,10}))?$`)
)

// expandHosts is host:port of each host that text names, in order.
func expandHosts(text string, defaultPort int) ([]string, error) {
	var hosts []string
	for _, item := range splitOutsideBrackets(text) {
		names, err := expandRanges(item)
		if err != nil {
			return nil, err
		}
		if len(hosts)+len(names) > hostsMax {
			return nil, failure(DerInval, "the host list names more than %d hosts", hostsMax)
		}
		for _, name := range names {
			host, err := withPort(name, defaultPort)
			if err != nil {
				return nil, err
			}
			hosts = append(hosts, host)
		}
	}
	return hosts, nil
}

func splitOutsideBrackets(text string) []string {
	var items []string
	start, depth := 0, 0
	for at := 0; at <= len(text); at++ {
		switch {
		case at == len(text) || text[at] == ',' && depth == 0:
			if item := strings.TrimSpace(text[start:at]); item != "" {
				items = append(items, item)
			}
			start = at + 1
		case text[at] == '[':
			depth++
		case text[at] == ']' && depth > 0:
			depth--
		}
	}
	return items
}

func expandRanges(item string) ([]string, error) {
	before, rest, opens := strings.Cut(item, "[")
	inside, after, closes := strings.Cut(rest, "]")
	isIPv6 := before == "" && strings.Contains(inside, ":")
	if !opens || isIPv6 {
		return []string{item}, nil
	}
	wrong := failure(DerInval, "%q is not a host, host:port or a range such as node[1-4]", item)
	if !closes || strings.Count(item, "[") > rangesMax {
		return nil, wrong
	}
	suffixes, err := expandRanges(after)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, part := range strings.Split(inside, ",") {
		low, high, ok := parseRange(part)
		if !ok || int64(len(names))+(high-low+1)*int64(len(suffixes)) > hostsMax {
			return nil, wrong
		}
		first, _, _ := strings.Cut(part, "-")
		for number := low; number <= high; number++ {
			for _, suffix := range suffixes {
				names = append(names, fmt.Sprintf("%s%0*d%s", before, len(first), number, suffix))
			}
		}
	}
	return names, nil
}

// parseRange reads 7 or 2-5.
func parseRange(text string) (low, high int64, ok bool) {
	ends := rangePattern.FindStringSubmatch(text)
	if ends == nil {
		return 0, 0, false
	}
	if ends[2] == "" {
		ends[2] = ends[1]
	}
	// Ten digits fit.
	low, _ = strconv.ParseInt(ends[1], 10, 64)
	high, _ = strconv.ParseInt(ends[2], 10, 64)
	return low, high, low <= high
}

func withPort(name string, port int) (string, error) {
	parts := addressPattern.FindStringSubmatch(name)
	if parts != nil && parts[2] != "" {
		port, _ = strconv.Atoi(parts[2])
	}
	if parts == nil || port < 1 || port > 65535 {
		return "", failure(DerInval, "%q is not a host or host:port", name)
	}
	return fmt.Sprintf("%s:%d", parts[1], port), nil
}

// distinct is the hosts of the lists in order, each once, without the empty name.
func distinct(lists ...[]string) []string {
	var hosts []string
	seen := map[string]bool{"": true}
	for _, list := range lists {
		for _, host := range list {
			if !seen[host] {
				seen[host] = true
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}
