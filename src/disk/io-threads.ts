/**
 * The environment variable that enlarges the runtime's thread pool for asynchronous file calls, which all
 * threads of a process share.
 *
 * Each call to a hanging disk occupies one thread of the pool, and by default a small machine gets only two.
 * If no thread were free, the probe of a healthy disk would wait, too, and cause a failover. Therefore each
 * kind of work on the backups has at most one call in progress, the probe of a disk has at most two, and the
 * pool is larger than all of those together. A thread is started only when it is needed.
 */
export const IO_THREAD_POOL_ENV = { UV_THREADPOOL_SIZE: "16" } as const;
