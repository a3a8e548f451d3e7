package rights_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"skep/api/skep"
	"skep/internal/access/rights"
)

func TestEveryFieldOfGrantsHasAKind(t *testing.T) {
	t.Parallel()
	fields := (&skep.Grants{}).ProtoReflect().Descriptor().Fields()
	var texts []string
	for i := range fields.Len() {
		g, field := &skep.Grants{}, fields.Get(i)
		if field.IsList() {
			g.ProtoReflect().Mutable(field).List().Append(protoreflect.ValueOfString("x"))
		} else {
			g.ProtoReflect().Set(field, protoreflect.ValueOfBool(true))
		}
		got := rights.GrantTexts(g)
		if len(got) != 1 || slices.Contains(texts, got[0]) {
			t.Errorf("%s is shown as %q", field.Name(), got)
		}
		texts = append(texts, got...)
	}
}

func TestCaution(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"bind /": true, "bind /:ro": true, "bind /etc:ro": true, "bind /etc/cron.d": true, "bind /var": true,
		"bind /var/run/docker.sock:ro": true, "bind /var/run:ro": true, "bind /run/skep": true, "bind /dev/sda": true,
		"bind /var/lib/docker/volumes:ro": true, "bind /home/ann": true, "bind /home/ann/.ssh": true,
		"cap ALL": true, "cap cap_sys_admin": true, "network host": true,

		"bind /srv/shop": false, "bind /etc/localtime:ro": false, "bind /etcetera": false, "bind /home/ann/shop": false,
		"bind /run/skep/docker-read.sock": false, "cap NET_ADMIN": false, "network proxy": false, "stack host": false,
	} {
		kind, value, _ := strings.Cut(text, " ")
		if got := (rights.Grant{Kind: rights.GrantKind(kind), Value: value}).Caution(); (got != "") != want {
			t.Errorf("%s: got the caution %q, want one: %t", text, got, want)
		}
	}
}
