# Python with the libraries that a project's Dockerfile would install with pip.
packages python3-django python3-psycopg2 python3-redis python3-celery celery gunicorn
ln -s /usr/bin/python3 usr/local/bin/python
find usr/lib/python3/dist-packages/django -name '*.[mp]o' ! -path '*/en/*' -delete
chroot . python3 -m compileall -q $(printf '/%s ' usr/lib/python3*)
instructions 'CMD ["python"]'
