package assignments

import (
	"strconv"

	"google.golang.org/protobuf/proto"

	"skep/api"
)

const (
	// maxMessage limits the changes in one message to the 4 MiB that peers accept, less the envelope.
	maxMessage = 4<<20 - 1<<10
	// overhead is an upper bound on the tag and length bytes of a change.
	overhead = 6
)

// messages splits changes into consecutively numbered messages. The first unsplit changes stay together.
func (s *Set) messages(first api.AssignmentsMessage_Type, changes []*api.AssignmentChange, unsplit int) []*api.AssignmentsMessage {
	if len(changes) == 0 && first == api.AssignmentsMessage_INCREMENTAL {
		return nil
	}
	var messages []*api.AssignmentsMessage
	begin, size := 0, 0
	flush := func(end int) {
		m := &api.AssignmentsMessage{Type: api.AssignmentsMessage_INCREMENTAL, Changes: changes[begin:end:end]}
		if len(messages) == 0 {
			m.Type = first
		}
		if s.sequence > 0 {
			m.AppliesTo = strconv.FormatUint(s.sequence, 10)
		}
		s.sequence++
		m.ResultsIn = strconv.FormatUint(s.sequence, 10)
		messages = append(messages, m)
		begin, size = end, 0
	}
	for i, change := range changes {
		bytes := proto.Size(change) + overhead
		if i >= unsplit && size > 0 && size+bytes > maxMessage {
			flush(i)
		}
		size += bytes
	}
	flush(len(changes))
	return messages
}

func updateTask(task *api.Task) *api.AssignmentChange {
	return &api.AssignmentChange{Assignment: &api.Assignment{Item: &api.Assignment_Task{Task: task}}}
}

func removeTask(id string) *api.AssignmentChange {
	change := updateTask(&api.Task{Id: id})
	change.Action = api.AssignmentChange_REMOVE
	return change
}
