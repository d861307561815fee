"""Commits to the local copy about ten times a second, and logs "START END ID" for each acknowledged commit."""

import contextlib
import time
import uuid

import psycopg2


def write(connection, log):
    cursor = connection.cursor()
    while True:
        time.sleep(0.1)
        row, start = uuid.uuid4().hex, time.time()
        del connection.notices[:]
        try:
            cursor.execute("insert into ids values (%s)", (row,))
        except psycopg2.errors.ReadOnlySqlTransaction:
            connection.rollback()
            continue
        except psycopg2.errors.UndefinedTable:
            connection.rollback()
            cursor.execute("create table ids as select %s::text as id", (row,))
        connection.commit()
        # A cancelled wait for the standby is reported as a success with a warning.
        if not connection.notices:
            line = f"{start} {time.time()} {row}"
            log.write(line + "\n")
            print(line, flush=True)


with open("/log/commits", "a", buffering=1) as commits:
    while True:
        with contextlib.suppress(psycopg2.Error):
            timeouts = "keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000"
            with contextlib.closing(psycopg2.connect(timeouts)) as opened:
                write(opened, commits)
        time.sleep(0.1)
