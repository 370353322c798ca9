# The verbs of ../drivers.ts, with the module that the argument names: psycopg2 or psycopg.
import importlib
import sys
import threading

driver = importlib.import_module(sys.argv[1])
db = None


def close():
    if db is not None:
        db.close()
    return "ok"


def connect(string, options):
    global db
    close()
    db = eval(f"driver.connect(string, {options})")
    return "ok"


def transaction(work):
    try:
        with db.cursor() as cursor:
            result = work(cursor)
    except driver.Error:
        if not db.closed:
            db.rollback()
        raise
    db.commit()
    return result


def value(sql):
    def work(cursor):
        cursor.execute(sql)
        return cursor.fetchone()[0]

    return transaction(work)


def commit(sql, number, times):
    def work(cursor):
        for _ in range(int(times)):
            cursor.execute(sql.replace("$1", "%s"), [int(number)])
        return len(cursor.description)

    return transaction(work)


def copy(table, path):
    def work(cursor):
        sql = f"COPY {table} FROM STDIN"
        with open(path) as file:
            if sys.argv[1] == "psycopg2":
                return cursor.copy_expert(sql, file)
            with cursor.copy(sql) as stream:
                stream.write(file.read())

    return transaction(work)


def cancel(sql):
    canceller = threading.Thread(target=lambda: (sys.stdin.readline(), db.cancel()))
    canceller.start()
    try:
        return value(sql)
    except driver.errors.QueryCanceled:
        return "cancelled"
    finally:
        canceller.join()


def version():
    return driver.__version__


while line := sys.stdin.readline():
    verb, *arguments = line.rstrip("\n").split("\t")
    try:
        print(globals()[verb](*arguments), flush=True)
    except driver.Error as error:
        print("failed:", str(error).replace("\n", " "), flush=True)
