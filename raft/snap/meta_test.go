package snap

import "testing"

func TestMetaWireFormatIsStable(t *testing.T) {
	t.Parallel()
	const encoded = "\x0a\x04\x10\x07\x18\x03" + // index 7, term 3
		"\x12\x04\x0a\x02\x08\x05" + // member 5
		"\x18\x05\x22\x01n\x28\x01" // ID 5, owner "n", received
	var m Meta
	if err := m.unmarshal([]byte(encoded)); err != nil {
		t.Fatal(err)
	}
	if m.Index != 7 || m.Term != 3 || len(m.Members) != 1 || m.ID != 5 || m.Owner != "n" || !m.Received {
		t.Errorf("decoded %+v", m)
	}
	m.Conf = nil // filled in by unmarshal
	if got, err := m.marshal(); err != nil || string(got) != encoded {
		t.Errorf("marshal = %x, %v; want %x", got, err, encoded)
	}
}
