/**
 * Declares that a migration's `.sql` file is imported as text, so that the SQL is part of the compiled
 * binary.
 */
declare module "*.sql" {
  const text: string;
  export default text;
}
