/**
 * The runtime's pool for asynchronous calls to files, which all threads of a process share. Each call to a disk that hangs keeps one of its
 * threads, and a small machine gets only two. With none left, the test of a healthy disk would wait, too, and cause a failover.
 *
 * So each kind of work on the backups has one call under way at most, the test of a disk two, and this is more than all of them together.
 * A thread is started only when it is needed.
 */
export const IO_THREADS = { UV_THREADPOOL_SIZE: "16" } as const;
