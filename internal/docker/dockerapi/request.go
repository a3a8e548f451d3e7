package dockerapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"skep/api"
)

// maxBody limits the JSON bodies that the handler decodes. Bodies that are streamed to the engine,
// such as build contexts, have no limit.
const maxBody = 4 << 20

// decode parses a JSON body. It leaves r.Body readable, so that r can still go to the engine.
func decode[T any](r *http.Request) (T, error) {
	var v T
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	switch {
	case err != nil:
		return v, invalid("read the request body: %v", err)
	case len(body) > maxBody:
		return v, errorf(http.StatusRequestEntityTooLarge, "the request body exceeds the limit of %d MiB", maxBody>>20)
	case !utf8.Valid(body):
		return v, invalid("invalid JSON: the body is not valid UTF-8")
	case !bytes.HasPrefix(bytes.TrimSpace(body), []byte("{")):
		return v, invalid("invalid JSON: the body must be an object")
	}
	if err := json.Unmarshal(body, &v); err != nil {
		return v, invalid("invalid JSON: %.300v", err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return v, nil
}

// decodeUpdate returns the body of an update and the object version that it is based on.
func decodeUpdate[T any](r *http.Request) (T, *api.Version, error) {
	v, err := decode[T](r)
	if err != nil {
		return v, nil, err
	}
	text := r.URL.Query().Get("version")
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return v, nil, invalid("invalid version %.80q: set it to the Version.Index of the object", text)
	}
	return v, &api.Version{Index: index}, nil
}

// boolParam follows Docker's lenient rule: any value that does not mean false is true.
func boolParam(r *http.Request, name string) bool {
	value := strings.ToLower(strings.TrimSpace(r.URL.Query().Get(name)))
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, value)
}

var unixTime = regexp.MustCompile(`^(-?\d{1,11})(?:\.(\d{1,9}))?$`)

// parseTime parses "seconds[.fraction]" since the Unix epoch. The empty string is the zero time.
func parseTime(name, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	m := unixTime.FindStringSubmatch(text)
	if m == nil {
		return time.Time{}, invalid("invalid value for '%s': %.80q is not a Unix timestamp", name, text)
	}
	// The pattern rules out syntax and range errors.
	seconds, _ := strconv.ParseInt(m[1], 10, 64)
	nanos, _ := strconv.ParseInt((m[2] + "000000000")[:9], 10, 64)
	return time.Unix(seconds, nanos), nil
}

func formatTime(t time.Time) string { return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond()) }
