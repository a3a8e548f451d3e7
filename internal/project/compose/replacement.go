package compose

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// replacement is what to write in place of a refused key: a YAML document that overrides the project's files.
type replacement struct {
	*translator
	root mapping
	// notes say where the document differs from the key.
	notes []string
	// quoters is by keys such as services.web, and hidden is that of each quoter.
	quoters map[string]quoter
	hidden  map[string]string
	// shared holds the results of sharedMounts.
	shared map[string]mountsByTarget
}

// replacer fills a replacement for a key of a service, or of the top level. It returns what the replacement uses,
// such as "a one-shot service", or the reason why the key has no equivalent.
type replacer func(r *replacement, service string) (means string, _ error)

// refuse records the error for a refused key.
func (t *translator) refuse(at place, row keyRow) {
	if row.instead == nil {
		t.unsupported(at.key, row.refusal)
		return
	}
	r := &replacement{translator: t, root: mapping{}, hidden: map[string]string{}, quoters: map[string]quoter{}, shared: map[string]mountsByTarget{}}
	means, err := row.instead(r, at.service)
	if err != nil {
		t.unsupported(at.key, fmt.Sprintf("%s, and there is no equivalent, because %v", row.refusal, err))
		return
	}
	if file := t.at(at.key).File; t.hasOverride && file != t.lastFile {
		r.notef("This has the values of all files. A deploy of %s without %s is still refused.", file, t.lastFile)
	}
	document, err := r.format()
	if err != nil {
		t.unsupported(at.key, row.refusal)
		return
	}
	t.failf(at.key, "%s; to use %s instead, append this to %s:\n%s", row.refusal, means, t.lastFile, document)
}

func (r *replacement) format() (string, error) {
	var out strings.Builder
	out.WriteString("---\n")
	if len(r.hidden) > 0 {
		r.notef("Some values may be secret, and are not shown. Copy them from your files into .env, as %s.", strings.Join(sortedKeys(r.hidden), ", "))
	}
	for _, note := range r.notes {
		fmt.Fprintf(&out, "# %s\n", note)
	}
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := encoder.Encode(r.root)
	return out.String(), err
}

func (r *replacement) notef(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(r.notes, note) {
		r.notes = append(r.notes, note)
	}
}

func (r *replacement) quoterOf(section, name string) quoter {
	key := join(section, name)
	if _, exists := r.quoters[key]; !exists {
		r.quoters[key] = r.newQuoter(section, name, r.hidden)
	}
	return r.quoters[key]
}

// reset is the value that removes a key of the earlier documents.
func reset() *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Tag: resetTag, Value: "null"} }

// section returns a mapping of the document, and adds it if it is missing.
func (r *replacement) section(path ...string) mapping {
	m := r.root
	for _, name := range path {
		if child(m, name) == nil {
			m[name] = mapping{}
		}
		m = child(m, name)
	}
	return m
}

// merged returns the settings that the files give a service.
func (t *translator) merged(service string) mapping {
	return child(child(t.model, "services"), service)
}

// unusedName returns name, with a number if the files or the document have such a service already.
func (r *replacement) unusedName(name string) string {
	unused := name
	for n := 2; r.merged(unused) != nil || child(r.root, "services")[unused] != nil; n++ {
		unused = fmt.Sprintf("%s-%d", name, n)
	}
	return unused
}

// dependencyEntry returns an entry of depends_on.
func dependencyEntry(condition Condition, required bool) mapping {
	entry := mapping{"condition": string(condition)}
	if !required {
		entry["required"] = false
	}
	return entry
}
