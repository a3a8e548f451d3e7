package restic

import (
	"bytes"
	"encoding/json"
)

// readingStatus is the part of a backup's status that grows while restic reads.
type readingStatus struct {
	Files uint64 `json:"files_done"`
	Bytes uint64 `json:"bytes_done"`
}

// statusLog follows the status that a backup prints at regular intervals. restic stops reading when its uploads fall
// behind, and has nothing left to read during the last ones.
type statusLog struct {
	last readingStatus
	// reading counts the intervals in which restic has read something, and waiting the others.
	reading, waiting int
}

func (s *statusLog) add(line []byte) {
	start := bytes.Index(line, []byte(`{"message_type":"status"`))
	if start < 0 {
		return
	}
	var status readingStatus
	if json.Unmarshal(line[start:], &status) != nil { // it was cut at maxLine
		return
	}
	if status == s.last {
		s.waiting++
		return
	}
	s.last = status
	s.reading++
}

// mostlyWaited is false for a backup that has never begun to read.
func (s *statusLog) mostlyWaited() bool { return s.reading > 0 && s.waiting > s.reading }
