package output

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Streams are the files a command reads and writes.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
