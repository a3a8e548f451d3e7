# What the linters hold here. archtest keeps what is about the tree as a whole
# (floors, doc.go, init, package variables, sleeping tests).
version: "2"

run:
  build-tags: [slow, upgrade]
  allow-parallel-runners: true # two checkouts may be checked at once

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - fatcontext
    - forbidigo
    - govet
    - ineffassign
    - intrange
    - misspell
    - nilerr
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
  settings:
    errcheck:
      check-type-assertions: false
      exclude-functions:
        # What these report is reported again by the read, write or commit that follows.
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*os.File).Close
        - (*google.golang.org/grpc.ClientConn).Close
        # A buffered writer keeps its first error until Flush.
        - (*bufio.Writer).Write
        - (*bufio.Writer).WriteByte
        - (*bufio.Writer).WriteString
        # Output of a command to a person: nothing is left to do when it fails.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^fmt\.Print(|f|ln)$
          msg: a library does not print; log with slog or take an io.Writer
        - pattern: ^(print|println)$
          msg: a library does not print; log with slog or take an io.Writer
        - pattern: ^time\.Sleep$
          msg: wait on a timer and on ctx.Done(), so that stopping does not wait
        - pattern: ^os\.Exit$
          msg: return an error; only main ends the process
        - pattern: ^slog\.(Default|SetDefault)$
          msg: a logger is passed in, there is no default one
        - pattern: ^(http\.DefaultServeMux|prometheus\.DefaultRegisterer|prometheus\.DefaultGatherer)$
          msg: no default instances; pass one in
    govet:
      enable-all: true
      disable:
        - fieldalignment # readable order beats a few bytes
        - shadow # err in an inner scope is idiomatic
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: increment-decrement
        - name: indent-error-flow
        - name: receiver-naming
        - name: redundant-import-alias
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: use-any
        - name: var-declaration
    sloglint:
      no-mixed-args: true
      static-msg: true
    staticcheck:
      checks:
        - all
        - -ST1000 # archtest asks for a doc.go
        - -ST1003 # names follow the wire contract where they come from it
        - -ST1020 # revive's exported says the same
        - -ST1021
        - -ST1022
        - -QF1008 # naming the embedded field is often the clearer way
  exclusions:
    generated: strict
    rules:
      # Commands print, wait and exit.
      - path: (^|/)(cmd|examples|tools|internal/testing/recode|peer)/
        linters: [forbidigo]
      # archtest holds time.Sleep in tests to synctest bubbles; os.Exit ends TestMain.
      - path: _test\.go$
        linters: [forbidigo]
      - path: _test\.go$
        linters: [errcheck, unparam]
      # "Invalid: the request is wrong" reads well in a list of values.
      - linters: [revive]
        text: '^exported: comment on exported const'

formatters:
  enable:
    - gofmt
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
