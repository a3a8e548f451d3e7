package describe

import (
	"fmt"
	"strings"
)

// FirstFew lists the first names and counts the rest: "a, b, c and 12 more".
func FirstFew(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
