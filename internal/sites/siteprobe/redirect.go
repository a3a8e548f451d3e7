package siteprobe

import (
	"context"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sites/verdict"
)

// maxRedirects is how many redirects a request follows. A longer chain counts as a loop.
const maxRedirects = 5

// page is what one request asks for.
type page struct {
	url     *url.URL
	cookies []*http.Cookie
}

// firstPage has the scheme that visitors use, so that a login gets its secure cookies back.
func firstPage(entry *skep.EntryPoint, r *skep.SiteRequest) page {
	scheme := "http"
	if entry.GetTls() || r.GetForwardedFrom().GetTls() {
		scheme = "https"
	}
	return page{url: &url.URL{Scheme: scheme, Host: r.GetHost(), Path: r.GetPath()}}
}

// follow returns the answer at the end of the redirects that begin with head. It is nil if there are none, and if they
// leave the site. For a loop, it is the last redirect. Like a browser, it sends back the cookies that it gets on the way.
func follow(ctx context.Context, dial Dial, entry *skep.EntryPoint, r *skep.SiteRequest, head response) *skep.SiteAnswer {
	if !verdict.Redirects(head.SiteAnswer) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, verdict.RequestTimeout)
	defer cancel()
	jar, _ := cookiejar.New(nil) // it never fails
	current := firstPage(entry, r).url
	for range maxRedirects {
		next := targetWithin(current, head.location)
		if next == nil {
			return nil
		}
		isSameRequest := next.RequestURI() == current.RequestURI() && len(head.cookies) == 0
		if isSameRequest {
			return endOfLoop(current, head)
		}
		jar.SetCookies(current, head.cookies)
		conn, err := dial(ctx, entry.GetPort())
		if err != nil {
			return &skep.SiteAnswer{Fault: silence(ctx)}
		}
		head = exchange(ctx, conn, entry.GetTls(), r, page{url: next, cookies: jar.Cookies(next)})
		if !verdict.Redirects(head.SiteAnswer) {
			head.Certificate = nil // the first answer has it
			return head.SiteAnswer
		}
		current = next
	}
	return endOfLoop(current, head)
}

// endOfLoop returns the redirect at which a request gives up, or nil if a browser may get further, because that
// redirect changes the scheme or leaves the site.
func endOfLoop(current *url.URL, head response) *skep.SiteAnswer {
	target, err := current.Parse(head.location)
	if err != nil || target.Scheme != current.Scheme || targetWithin(current, head.location) == nil {
		return nil
	}
	last := proto.CloneOf(head.SiteAnswer) // it may be the first answer, which must not become its own target
	last.Certificate = nil
	return last
}

// targetWithin returns the page of the same site that a Location header names, or nil. It keeps the scheme, because many
// applications behind a proxy name the wrong one, and the proxy then redirects once more.
func targetWithin(current *url.URL, location string) *url.URL {
	target, err := current.Parse(location)
	if err != nil || location == "" {
		return nil
	}
	defaultPort, isWeb := map[string]string{"http": "80", "https": "443"}[target.Scheme]
	if !isWeb || !strings.EqualFold(target.Hostname(), current.Hostname()) {
		return nil
	}
	if port := target.Port(); port != "" && port != defaultPort {
		return nil
	}
	return &url.URL{Scheme: current.Scheme, Host: current.Host, Path: target.Path, RawPath: target.RawPath, RawQuery: target.RawQuery}
}
