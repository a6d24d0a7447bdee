#!/usr/bin/env bash
# Installs MIT Kerberos's KDC and its tools for the tests, unless they are on the machine.
set -euo pipefail
cd "$(dirname "$0")/../../.."
# shellcheck source=test/need.sh
. test/need.sh

PATH=$PATH:/usr/sbin
need krb5kdc krb5-kdc
need kadmin.local krb5-admin-server
need kvno krb5-user
need openssl openssl
