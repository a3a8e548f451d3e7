# gunicorn, and curl for a health check.
packages gunicorn curl
chroot . python3 -m compileall -q $(printf '/%s ' usr/lib/python3*)
instructions 'WORKDIR /app'
