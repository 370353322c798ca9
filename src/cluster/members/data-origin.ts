/** The options with which `initdb` created the cluster's data. */
export interface DataOrigin {
  readonly encoding: string;
  readonly locale: string;
  /**
   * Whether `locale` describes the locale completely: the provider is libc, and `LC_CTYPE` equals
   * `LC_COLLATE`.
   */
  readonly isWhole: boolean;
  readonly walSegmentMb: number;
}
