package raft

import (
	"context"
	"fmt"
	"log/slog"

	etcdraft "go.etcd.io/raft/v3"
)

// logger forwards the raft library's output to slog at debug level. This package logs
// the events that matter to operators itself. Fatal means a broken invariant and
// panics, since continuing could lose data.
type logger struct{ log *slog.Logger }

var _ etcdraft.Logger = logger{}

func (l logger) emit(severity, format string, v []any) {
	if !l.log.Enabled(context.Background(), slog.LevelDebug) {
		return
	}
	text := fmt.Sprint(v...)
	if format != "" {
		text = fmt.Sprintf(format, v...)
	}
	l.log.Debug("raft library", "severity", severity, "text", text)
}

func (l logger) Debug(v ...any)                   { l.emit("debug", "", v) }
func (l logger) Debugf(format string, v ...any)   { l.emit("debug", format, v) }
func (l logger) Info(v ...any)                    { l.emit("info", "", v) }
func (l logger) Infof(format string, v ...any)    { l.emit("info", format, v) }
func (l logger) Warning(v ...any)                 { l.emit("warning", "", v) }
func (l logger) Warningf(format string, v ...any) { l.emit("warning", format, v) }
func (l logger) Error(v ...any)                   { l.emit("error", "", v) }
func (l logger) Errorf(format string, v ...any)   { l.emit("error", format, v) }
func (l logger) Fatal(v ...any)                   { panic("raft library: " + fmt.Sprint(v...)) }
func (l logger) Fatalf(format string, v ...any)   { panic("raft library: " + fmt.Sprintf(format, v...)) }
func (l logger) Panic(v ...any)                   { panic("raft library: " + fmt.Sprint(v...)) }
func (l logger) Panicf(format string, v ...any)   { panic("raft library: " + fmt.Sprintf(format, v...)) }
