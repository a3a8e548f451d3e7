package model

import (
	"net/netip"
	"strings"

	"skep/api"
	"skep/internal/state/pair"
)

// Constraint is a parsed placement constraint.
type Constraint struct {
	attribute attribute
	label     string // for nodeLabel and engineLabel
	value     string
	negated   bool
	address   netip.Prefix // attribute nodeIP: the value as an address or network
	text      string
}

// attribute is the node property that a constraint tests.
type attribute uint8

const (
	noAttribute attribute = iota // unknown key; never matches
	nodeID
	nodeHostname
	nodeIP
	nodeRole
	nodeOS
	nodeArch
	nodeLabel
	engineLabel
)

const (
	nodeLabelPrefix   = "node.labels."
	engineLabelPrefix = "engine.labels."
)

// ParseConstraints parses constraints of the form key==value or key!=value. Errors have kind
// Invalid. A constraint with an unknown key is valid but matches no node.
func ParseConstraints(texts []string) ([]Constraint, error) {
	if len(texts) == 0 {
		return nil, nil
	}
	parsed := make([]Constraint, 0, len(texts))
	for _, text := range texts {
		c, err := parseConstraint(text)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, c)
	}
	return parsed, nil
}

func parseConstraint(text string) (Constraint, error) {
	key, value, found := strings.Cut(text, "==")
	negated := false
	if !found {
		key, value, found = strings.Cut(text, "!=")
		negated = true
	}
	if !found {
		return Constraint{}, Errorf(Invalid, "constraint %q has no operator: write key==value or key!=value", text)
	}
	key, value = strings.TrimSpace(key), strings.TrimSpace(value)
	if !validConstraintKey(key) {
		return Constraint{}, Errorf(Invalid,
			"constraint %q: key %q is not valid: it needs at least two characters, a letter or _ first, then letters, digits, '-', '_' or '.'", text, key)
	}
	if !validConstraintValue(value) {
		return Constraint{}, Errorf(Invalid,
			"constraint %q: value %q is not valid: it must be non-empty and contain only letters, digits, spaces and :-_.*()?+[]\\^$|/", text, value)
	}
	c := Constraint{value: value, negated: negated, text: text}
	c.attribute, c.label = attributeOf(key)
	if c.attribute == nodeIP {
		c.address = parseAddressOrNetwork(value)
	}
	return c, nil
}

// attributeOf splits a key into an attribute and a label name. Only the label name is
// case-sensitive.
func attributeOf(key string) (attribute, string) {
	switch lower := strings.ToLower(key); {
	case lower == "node.id":
		return nodeID, ""
	case lower == "node.hostname":
		return nodeHostname, ""
	case lower == "node.ip":
		return nodeIP, ""
	case lower == "node.role":
		return nodeRole, ""
	case lower == "node.platform.os":
		return nodeOS, ""
	case lower == "node.platform.arch":
		return nodeArch, ""
	case strings.HasPrefix(lower, nodeLabelPrefix):
		return nodeLabel, key[len(nodeLabelPrefix):]
	case strings.HasPrefix(lower, engineLabelPrefix):
		return engineLabel, key[len(engineLabelPrefix):]
	}
	return noAttribute, ""
}

// Matches reports whether node satisfies the constraint. A missing attribute compares as the
// empty string. An unknown key or an invalid IP address never matches, with either operator.
func (c Constraint) Matches(node *api.Node) bool {
	switch c.attribute {
	case noAttribute:
		return false
	case nodeIP:
		return c.compareAddress(c.Of(node))
	case nodeID:
		// A paired swarmd also keeps its own ID, so that pairing evicts none of its tasks.
		if strings.EqualFold(node.GetId(), c.value) {
			return c.compare(node.GetId())
		}
	}
	return c.compare(c.Of(node))
}

// Known reports whether the constraint's key is a recognized node attribute.
func (c Constraint) Known() bool { return c.attribute != noAttribute }

// Of returns node's value for the constraint's key, or "" if it has none.
func (c Constraint) Of(node *api.Node) string {
	switch c.attribute {
	case nodeID:
		return pair.ID(node)
	case nodeHostname:
		return node.GetDescription().GetHostname()
	case nodeIP:
		return node.GetStatus().GetAddr()
	case nodeRole:
		if pair.Role(node) == api.NodeRole_MANAGER {
			return "manager"
		}
		return "worker"
	case nodeOS:
		return node.GetDescription().GetPlatform().GetOs()
	case nodeArch:
		return node.GetDescription().GetPlatform().GetArchitecture()
	case nodeLabel:
		return node.GetSpec().GetAnnotations().GetLabels()[c.label]
	case engineLabel:
		return node.GetDescription().GetEngine().GetLabels()[c.label]
	}
	return ""
}

// String returns the constraint as it was written.
func (c Constraint) String() string { return c.text }

func (c Constraint) compare(have string) bool {
	return strings.EqualFold(have, c.value) != c.negated
}

func (c Constraint) compareAddress(have string) bool {
	if !c.address.IsValid() {
		return false
	}
	addr, err := netip.ParseAddr(have)
	inside := err == nil && c.address.Contains(addr.Unmap().WithZone(""))
	return inside != c.negated
}

// parseAddressOrNetwork parses a CIDR or a single address. It returns the zero Prefix for invalid
// input.
func parseAddressOrNetwork(text string) netip.Prefix {
	if addr, err := netip.ParseAddr(text); err == nil {
		addr = addr.Unmap().WithZone("")
		return netip.PrefixFrom(addr, addr.BitLen())
	}
	if network, err := netip.ParsePrefix(text); err == nil {
		return network.Masked()
	}
	return netip.Prefix{}
}

func validConstraintKey(key string) bool {
	if len(key) < 2 || !isLetter(key[0]) && key[0] != '_' {
		return false
	}
	for i := 1; i < len(key); i++ {
		if !isLetter(key[i]) && !isDigit(key[i]) && strings.IndexByte("-_.", key[i]) < 0 {
			return false
		}
	}
	return true
}

func validConstraintValue(value string) bool {
	if value == "" {
		return false
	}
	for i := range len(value) {
		if !isLetter(value[i]) && !isDigit(value[i]) && strings.IndexByte(":-_ \t\n\f\r.*()?+[]\\^$|/", value[i]) < 0 {
			return false
		}
	}
	return true
}

func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// Anchor returns an index key for the constraint. [Anchors] yields the same key for every
// matching node. Inequality and IP constraints have no key.
func (c Constraint) Anchor() (anchor string, ok bool) {
	if c.negated || c.attribute == nodeIP {
		return "", false
	}
	return c.attribute.anchor(c.label, c.value), true
}

// Anchors yields the index key of every equality constraint that node satisfies.
func Anchors(node *api.Node, yield func(anchor string)) {
	platform := node.GetDescription().GetPlatform()
	yield(nodeID.anchor("", node.GetId()))
	if !pair.Listed(node) {
		yield(nodeID.anchor("", pair.ID(node)))
	}
	yield(nodeHostname.anchor("", node.GetDescription().GetHostname()))
	yield(nodeRole.anchor("", pair.Role(node).String()))
	yield(nodeOS.anchor("", platform.GetOs()))
	yield(nodeArch.anchor("", platform.GetArchitecture()))
	for label, value := range node.GetSpec().GetAnnotations().GetLabels() {
		yield(nodeLabel.anchor(label, value))
	}
	for label, value := range node.GetDescription().GetEngine().GetLabels() {
		yield(engineLabel.anchor(label, value))
	}
}

func (a attribute) anchor(label, value string) string {
	return string(rune('a'+a)) + label + "\x00" + foldCase(value)
}

// foldCase maps strings that are equal under strings.EqualFold to the same value.
func foldCase(s string) string { return strings.ToLower(strings.ToUpper(s)) }
