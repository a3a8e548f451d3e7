package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"skep/internal/sys/escape"
)

// MarshalJSON encodes m with proto field names. It reindents the result because protojson
// randomizes its white space.
func MarshalJSON(m proto.Message) ([]byte, error) {
	raw, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("write %s as JSON: %w", m.ProtoReflect().Descriptor().Name(), err)
	}
	var out bytes.Buffer
	if err := json.Indent(&out, raw, "", "  "); err != nil {
		return nil, err
	}
	return escape.JSON(out.Bytes()), nil
}

// WriteJSONArray writes items as an indented array. Without items, it writes "[]".
func WriteJSONArray[T proto.Message](w io.Writer, items []T) error {
	all := make([]json.RawMessage, len(items))
	for i, item := range items {
		data, err := MarshalJSON(item)
		if err != nil {
			return err
		}
		all[i] = data
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(all)
}
