# Repository-wide rules (layers, doc.go, init, package variables, sleeps in tests)
# are checked by internal/testing/archtest.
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
        # The next read, write or commit reports the same error.
        - (io.Closer).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*os.File).Close
        - (*google.golang.org/grpc.ClientConn).Close
        # It never fails.
        - (*io.PipeReader).Close
        # A buffered writer keeps its first error until Flush.
        - (*bufio.Writer).Write
        - (*bufio.Writer).WriteByte
        - (*bufio.Writer).WriteString
        # A command cannot recover from a failure to print its output.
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
          msg: select on a timer and ctx.Done(), so that shutdown is not delayed
        - pattern: ^os\.Exit$
          msg: return an error; only main may exit
        - pattern: ^slog\.(Default|SetDefault)$
          msg: pass a logger in instead of using the default
        - pattern: ^(http\.DefaultServeMux|prometheus\.DefaultRegisterer|prometheus\.DefaultGatherer)$
          msg: no default instances; pass one in
    govet:
      enable-all: true
      disable:
        - fieldalignment # fields are ordered for readability
        - shadow # err in an inner scope is idiomatic
    misspell:
      ignore-rules: [mosquitto] # the MQTT broker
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
        - -ST1000 # archtest requires a doc.go
        - -ST1003 # some names follow the protobuf definitions
        - -ST1020 # covered by revive's exported rule
        - -ST1021
        - -ST1022
        - -QF1008 # naming the embedded field is often clearer
  exclusions:
    generated: strict
    rules:
      # Commands may print, sleep and exit.
      - path: (^|/)(cmd|examples|tools|internal/testing/recode|test/swarmbench|peer)/
        linters: [forbidigo]
      # archtest limits time.Sleep in tests to synctest bubbles; TestMain needs os.Exit.
      - path: _test\.go$
        linters: [forbidigo]
      - path: _test\.go$
        linters: [errcheck, unparam]
      # Allow "Name: description" comments in a list of constants.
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
