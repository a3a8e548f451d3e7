package cleantext

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"

	encoding "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxFile is far more than any token or key needs.
const maxFile = 64 << 10

// Normalize decodes text according to its byte order mark (UTF-8 or UTF-16), trims every line,
// drops blank lines and joins the rest with LF.
func Normalize(text string) string {
	if decoded, _, err := transform.String(encoding.BOMOverride(transform.Nop), text); err == nil {
		text = decoded
	}
	var lines []string
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if line = strings.TrimFunc(line, invisible); line != "" {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

// invisible matches spaces and format characters, such as a BOM or a zero-width space.
func invisible(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// ReadFile returns the normalized content of a file that holds a token or a key.
func ReadFile(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if err != nil {
		return "", err
	}
	if len(data) > maxFile {
		return "", fmt.Errorf("%s is larger than %d KiB: it should contain only the token or key", path, maxFile>>10)
	}
	return Normalize(string(data)), nil
}
