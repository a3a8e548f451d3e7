package site

import (
	"cmp"
	"hash/crc32"
	"slices"

	"skep/internal/sites/verdict"
)

// Request describes the request of a site for its verdict.
func (st Site) Request() verdict.Request {
	return verdict.Request{
		Sum:   crc32.ChecksumIEEE([]byte(cmp.Or(st.Check, st.Path))),
		Named: st.Check != "", Routed: st.routedPath() == st.Check,
	}
}

// routedPath returns the path to request through the proxy. A named page may be one that only the task serves.
func (st Site) routedPath() string {
	accepts := func(router settings) bool {
		rule := parseExpression(router["rule"])
		return rule.value(rule.root, match{st.Host, st.Check}.meets) == yes
	}
	if st.Check != "" && slices.ContainsFunc(st.routers, accepts) {
		return st.Check
	}
	return st.Path
}
