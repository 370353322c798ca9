# The verbs of ../drivers.ts, with asyncpg.
import asyncio
import sys

import asyncpg

db = None


def read_line():
    return asyncio.to_thread(sys.stdin.readline)


async def version():
    return asyncpg.__version__


async def close():
    if db is not None:
        db.terminate()
    return "ok"


async def connect(string, options):
    global db
    await close()
    db = await eval(f"asyncpg.connect(string, {options})")
    return "ok"


async def value(sql):
    return await db.fetchval(sql)


async def commit(sql, number, times):
    async with db.transaction():
        for _ in range(int(times)):
            row = await db.fetchrow(sql, int(number))
    return len(row)


async def copy(table, path):
    async with db.transaction():
        return await db.copy_to_table(table, source=path)


async def cancel(sql):
    query = asyncio.create_task(db.fetchval(sql))
    await read_line()
    query.cancel()
    try:
        return await query
    except asyncio.CancelledError:
        return "cancelled"


async def main():
    while line := await read_line():
        verb, *arguments = line.rstrip("\n").split("\t")
        try:
            print(await globals()[verb](*arguments), flush=True)
        except Exception as error:
            print("failed:", repr(error), flush=True)


asyncio.run(main())
