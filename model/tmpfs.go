package model

import (
	"encoding/json"
	"slices"
	"strings"
)

// ParseTmpfsOptions decodes Mount.TmpfsOptions.Options into {name} and {name, value} pairs. It
// accepts the JSON that Docker 27 and later use ([["exec"],["uid","1"]] or null) and the
// comma-separated form (exec,uid=1). Errors have kind Invalid.
func ParseTmpfsOptions(text string) ([][]string, error) {
	var options [][]string
	if text = strings.TrimSpace(text); text != "null" && !strings.HasPrefix(text, "[") {
		for option := range strings.SplitSeq(text, ",") {
			if option != "" {
				options = append(options, strings.SplitN(option, "=", 2))
			}
		}
		return options, nil
	}
	err := json.Unmarshal([]byte(text), &options)
	if err != nil || slices.ContainsFunc(options, func(o []string) bool { return len(o) == 0 || len(o) > 2 }) {
		return nil, Errorf(Invalid, `invalid tmpfs options %.200q: expected a list such as [["exec"],["uid","1000"]]`, text)
	}
	return options, nil
}

// FormatTmpfsOptions encodes options as JSON, the only form that Docker Engines understand. It
// returns "" if there are none.
func FormatTmpfsOptions(options [][]string) string {
	if len(options) == 0 {
		return ""
	}
	text, _ := json.Marshal(options) // strings always encode
	return string(text)
}
