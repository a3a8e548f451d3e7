package command

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"

	"skep/api"
	"skep/cli/output"
	"skep/model"
)

// This file recognizes the habits of the docker CLI that would otherwise get a misleading error.

// tailHint explains that -n, which is --tail in "docker logs", is a global flag of swarmctl.
const tailHint = "-n means --no-resolve and takes no value; use --tail N for the last N lines"

// isTailSlip reports whether a flag error comes from -n5 or -n=5 in a logs command.
func isTailSlip(c *cobra.Command, err error) bool {
	if c.Flags().Lookup("tail") == nil {
		return false
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return invalid.GetFlag().Name == "no-resolve" && isCount(invalid.GetValue())
	}
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	return ok && c.Flags().Changed("no-resolve") && isCount(unknown.GetSpecifiedShortnames())
}

// CheckTailSlip rejects the 5 of "logs -n 5", which could otherwise select an object by a prefix of
// its ID. It accepts a number that is the name of a service or stack.
func CheckTailSlip(ctx context.Context, control api.ControlClient, arg string) error {
	if !isCount(arg) {
		return nil
	}
	r, err := control.ListServices(ctx, &api.ListServicesRequest{})
	named := func(s *api.Service) bool {
		return ServiceName(s) == arg || output.SpecLabels(s)[model.StackLabel] == arg
	}
	if err != nil || slices.ContainsFunc(r.Services, named) {
		return err
	}
	return errors.New(tailHint)
}

func isCount(text string) bool {
	_, err := strconv.ParseUint(text, 10, 32)
	return err == nil || text == "all"
}

// isDockerSocket reports whether a request failed with code because the socket is Docker's. Depending on
// its version, an engine closes a gRPC connection or knows none of the services.
func (c *Connection) isDockerSocket(code codes.Code) bool {
	plausible := code == codes.Unavailable || code == codes.Unimplemented
	return plausible && c.servesDocker != nil && c.servesDocker()
}

// servesDockerAPI reports whether a unix socket answers a ping of the Docker API.
func servesDockerAPI(path string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://docker/_ping", http.NoBody)
	if err != nil {
		return false
	}
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", path)
		},
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.Header.Get("Api-Version") != ""
}
