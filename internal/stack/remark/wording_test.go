package remark

import "testing"

func TestRewordedMessageKeepsItsIdentity(t *testing.T) {
	t.Parallel()
	const first = "port 80 is open to all; close it, if you can"
	changes := []rewording{{first: " is open to all; ", now: " is public; "}, {first: "close it, if you can", now: "close it"}}
	for _, message := range []string{first, "port 80 is public; close it"} {
		if got := inFirstWording(message, changes); got != first {
			t.Errorf("%q has the identity %q", message, got)
		}
	}
	if inFirstWording("port 81 is public; close it", changes) == first {
		t.Error("a warning about another port has the same identity")
	}
}
