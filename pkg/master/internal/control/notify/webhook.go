package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// webhookSettings returns the part of the URL that may be shown, and the headers.
func webhookSettings(r *vzpb.SetNotifyTargetRequest) (origin string, headers http.Header, err error) {
	u, err := url.Parse(r.Url)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return "", nil, invalid("the webhook's URL cannot be read; give one such as https://chat.example.org/hooks/KEY")
	}
	headers = http.Header{}
	for i, line := range r.Headers {
		name, value, ok := strings.Cut(line, ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return "", nil, invalid(fmt.Sprintf("header %d cannot be read; write it as 'Name: value', on one line", i+1))
		}
		headers.Add(name, strings.TrimSpace(value))
	}
	return u.Scheme + "://" + u.Host, headers, nil
}

// post follows no redirect, which would take the headers elsewhere. Its errors quote neither the URL nor the answer, which may repeat it.
func post(ctx context.Context, s secrets, m message) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL, bytes.NewReader(body))
	if err != nil {
		return errors.New("its URL cannot be read; set the target again")
	}
	req.Close = true
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "vzcluster")
	maps.Copy(req.Header, s.Headers)
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if err != nil {
		return cmp.Or(connectionError(ctx, err), errors.New("the server's answer is not HTTP; check the URL's scheme and port"))
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("the server answered %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	return nil
}

// connectionError returns the part of err that is about the connection, or nil.
func connectionError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errors.New("the server has not answered in time")
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return e
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		return e
	}
	return nil
}
