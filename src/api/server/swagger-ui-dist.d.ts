/**
 * An import that has `with { type: "file" }` yields the path of the file, which is embedded in the
 * executable.
 */
declare module "swagger-ui-dist/swagger-ui-bundle.js" {
  const path: string;
  export default path;
}
declare module "swagger-ui-dist/swagger-ui.css" {
  const path: string;
  export default path;
}
