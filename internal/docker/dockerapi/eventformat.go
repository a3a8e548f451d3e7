package dockerapi

import (
	"encoding/json"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"github.com/moby/moby/api/types"
	"github.com/moby/moby/client/pkg/versions"
)

// eventMediaType chooses the format of an event stream as Docker 29 does: the type that the Accept
// header names with the highest quality, or else the default of the API version. Wildcards are ignored.
func eventMediaType(r *http.Request) types.MediaType {
	best, bestQuality := types.MediaTypeJSONLines, 0.0
	if versions.LessThan(apiVersion(r.Context()), "1.52") {
		best = types.MediaTypeJSON
	}
	quality := acceptedTypes(r.Header)
	for _, offer := range []types.MediaType{types.MediaTypeJSONLines, types.MediaTypeNDJSON, types.MediaTypeJSONSequence} {
		if quality[offer] > bestQuality {
			best, bestQuality = offer, quality[offer]
		}
	}
	return best
}

// acceptedTypes returns the quality of each well-formed entry of the Accept header.
func acceptedTypes(header http.Header) map[types.MediaType]float64 {
	quality := map[types.MediaType]float64{}
	for entry := range strings.SplitSeq(strings.Join(header.Values("Accept"), ","), ",") {
		name, params, err := mime.ParseMediaType(entry)
		q := 1.0
		if text, given := params["q"]; given {
			q, err = strconv.ParseFloat(text, 64)
		}
		if err == nil {
			quality[name] = q
		}
	}
	return quality
}

// sendEvents reports whether the client is still connected. It flushes each event, because some
// clients expect one per HTTP chunk.
func sendEvents(w http.ResponseWriter, format types.MediaType, batch []event) bool {
	const recordSeparator = 0x1e // RFC 7464
	flush := http.NewResponseController(w).Flush
	for _, e := range batch {
		if format == types.MediaTypeJSONSequence {
			if _, err := w.Write([]byte{recordSeparator}); err != nil {
				return false
			}
		}
		if json.NewEncoder(w).Encode(e) != nil || flush() != nil {
			return false
		}
	}
	return flush() == nil
}
