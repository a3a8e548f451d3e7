package output

import (
	"strings"
	"testing"

	"skep/api"
)

func TestTableWithEmptyCells(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	a := &Console{Out: &out, Format: "table"}
	columns := []Column[*api.Config]{
		{"ID", (*api.Config).GetId},
		{"NAME", func(c *api.Config) string { return c.GetSpec().GetAnnotations().GetName() }},
		{"NOTE", func(c *api.Config) string { return string(c.GetSpec().GetData()) }},
	}
	items := []*api.Config{
		{Id: "a", Spec: &api.ConfigSpec{Annotations: &api.Annotations{Name: "a long name"}}},
		{Id: "b", Spec: &api.ConfigSpec{Data: []byte("two words")}},
	}
	if err := PrintTable(a, items, columns); err != nil {
		t.Fatal(err)
	}
	want := `ID  NAME         NOTE
a   a long name
b                two words
`
	if out.String() != want {
		t.Errorf("got\n%q, want\n%q", out.String(), want)
	}
}

func TestListQuietAndJSON(t *testing.T) {
	t.Parallel()
	items := []*api.Config{{Id: "a", Spec: &api.ConfigSpec{Annotations: &api.Annotations{Name: "<x>"}}}, {Id: "b"}}
	for _, c := range []struct {
		format string
		quiet  bool
		items  []*api.Config
		want   string
	}{
		{"table", true, items, "a\nb\n"},
		{"json", true, items, "a\nb\n"},
		{"json", false, items, "[\n  {\n    \"id\": \"a\",\n    \"spec\": {\n      \"annotations\": {\n        \"name\": \"<x>\"\n      }\n    }\n  },\n  {\n    \"id\": \"b\"\n  }\n]\n"},
		{"json", false, nil, "[]\n"},
	} {
		var out strings.Builder
		a := &Console{Out: &out, Format: c.format}
		if err := List(a, ListOptions{Quiet: c.quiet}, c.items, Listing[*api.Config]{}); err != nil {
			t.Fatal(err)
		}
		if out.String() != c.want {
			t.Errorf("-o %s, quiet %v: got %q, want %q", c.format, c.quiet, out.String(), c.want)
		}
	}
}
