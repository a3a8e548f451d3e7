// Package cleantext removes what editors, shells and copy and paste add to tokens, keys, PEM
// files and addresses. It must not be used for payloads such as secrets and configs.
package cleantext
