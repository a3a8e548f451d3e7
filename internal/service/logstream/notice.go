package logstream

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
)

// noticeAttr marks a message that comes from Skep and not from the task.
const noticeAttr = "skep.notice"

// Notice returns a message that reports missing output of a task. Clients that do not recognize
// notices display it as a line on standard error.
func Notice(task *api.LogContext, at time.Time, text string) *api.LogMessage {
	return &api.LogMessage{
		Context: task, Timestamp: timestamppb.New(at), Stream: api.LogStream_LOG_STREAM_STDERR,
		Data: []byte("skep: " + text + "\n"), Attrs: []*api.LogAttr{{Key: noticeAttr, Value: "true"}},
	}
}

// IsNotice reports whether m was created by Notice.
func IsNotice(m *api.LogMessage) bool {
	return slices.ContainsFunc(m.GetAttrs(), func(a *api.LogAttr) bool { return a.GetKey() == noticeAttr })
}
