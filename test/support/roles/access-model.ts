/**
 * The model says what each credential opens after a sequence of commands. It knows only what the manual promises, and imports nothing from the
 * product, so that the two cannot share a mistake.
 *
 * Its world has two people, the group `team`, and the tables `orders` and `payroll`.
 */

export type Person = "ann" | "bob";
export type Name = Person | "team";
/** A login's name is that of its role with this suffix. */
export type Login = "" | "_a" | "_b";
/** `team` means that the session may take that role, and a table's name that it may read the table. */
export type Access = "login" | "team" | "orders" | "payroll";

export interface Credential {
  readonly role: Person;
  readonly login: Login;
  readonly password: string;
}

/** A declaration changes only the fields that it has. */
export interface Wish {
  login?: boolean | undefined;
  isExpired?: boolean | undefined;
  hasNoConnections?: boolean;
  inherits?: boolean;
  isInTeam?: boolean;
  /** The role has a setting in the database `scratch`, which gives no access but can be dropped under it. */
  hasSetting?: true;
  /** A rotated role keeps here the password that it had before its first rotation, as its owner's file does. */
  password?: string | null | undefined;
}

export interface Spec {
  roles: Partial<Record<Name, Wish | "absent">>;
  /** The entry for `orders` wins over the one for all tables. */
  grants: Partial<Record<Name, { all?: boolean; orders?: boolean }>>;
  scratch?: "present" | "absent";
}

/** A `kept` file has the passwords and knows of no rotation. An `exported` file and a `document` of one role have placeholders instead. */
export type Source = "kept" | "exported" | "document" | "rollback";

/** `back` counts the steps to the earlier spec that a command brings back, from 0 for the present one. */
export type Step =
  | { readonly kind: "set"; readonly role: Name; readonly wish: Wish }
  | { readonly kind: "password"; readonly role: Person; readonly isRemoved: boolean }
  | { readonly kind: "rotate" | "rotate-again"; readonly role: Person; readonly hasOverlap: boolean }
  | { readonly kind: "end-overlap" | "forget-rotation" | "drop-database"; readonly role: Person }
  | { readonly kind: "grant"; readonly role: Name; readonly on: "all" | "orders"; readonly isGiven: boolean }
  | { readonly kind: "drop" | "absent-in-file" | "forget"; readonly role: Name }
  | { readonly kind: "write-back"; readonly role: Person; readonly route: Route }
  | { readonly kind: "bring-back"; readonly role: Person; readonly source: Source; readonly back: number };

export type Route = "put" | "patch" | "all-roles" | "spec" | "role-from-spec";

/** A command that has `failed` has still done all that can be done. One that is `refused` has changed nothing. */
export type Outcome = "done" | "refused" | "failed";

interface Role extends Omit<Wish, "password"> {
  passwords: Partial<Record<Login, string>>;
  rotation?: { newest: Login; overlapping: Login | null };
  /** The role had this password in its declaration before its first rotation. */
  passwordBefore?: Wish["password"];
  orders?: boolean;
  payroll?: boolean;
}

const NAMES = ["ann", "bob", "team"] as const;

export class AccessModel {
  spec: Spec = {
    roles: {
      ann: { login: true, password: "first-of-ann", isInTeam: true },
      bob: { login: true, password: "first-of-bob" },
      team: {},
    },
    grants: {},
  };
  /** The list has the spec at the beginning and after each step, with the roles that were rotated then. */
  readonly history: { spec: Spec; rotated: readonly Name[] }[] = [];
  readonly issued: Credential[] = [
    { role: "ann", login: "", password: "first-of-ann" },
    { role: "bob", login: "", password: "first-of-bob" },
  ];
  readonly #server: Partial<Record<Name, Role>> = {};
  /** `role drop` is in no file, so it holds until the role is declared again. */
  readonly #dropped = new Set<Name>();
  /** A pending drop is cancelled only with the password that the role's declaration had before it. */
  readonly #passwordBeforeDrop = new Map<Name, Wish["password"]>();

  constructor() {
    this.#settle();
  }

  opens(credential: Credential): readonly Access[] {
    const role = this.#server[credential.role];
    if (role === undefined) return [];
    // If nobody has said whether a role may log in, only the logins of its rotation may.
    const mayLogIn = role.login ?? credential.login !== "";
    const isShut = !mayLogIn || role.isExpired === true || role.hasNoConnections === true;
    const isValid = role.passwords[credential.login] === credential.password;
    if (isShut || !isValid) return [];
    const inherited = role.isInTeam === true && role.inherits !== false ? this.#server.team : undefined;
    const tables = (["orders", "payroll"] as const).filter((table) => role[table] || inherited?.[table]);
    return ["login", ...(role.isInTeam === true ? ["team" as const] : []), ...tables];
  }

  /** A step that makes no sense now is left out of its sequence. */
  allows(step: Step): boolean {
    const role = this.#server[step.role];
    const isManaged = typeof this.spec.roles[step.role] === "object";
    switch (step.kind) {
      case "set":
        if (step.role === "team") return !isManaged;
        return step.wish.isInTeam !== true || typeof this.spec.roles.team === "object";
      case "rotate":
        return isManaged && !this.#looksNew(step.role);
      case "rotate-again":
      case "forget-rotation":
        return isManaged && role?.rotation !== undefined;
      case "drop-database":
        return role?.hasSetting === true && this.spec.scratch === "present";
      case "end-overlap":
        return isManaged && role?.rotation?.overlapping != null;
      case "grant":
        return step.isGiven ? isManaged : role !== undefined;
      case "drop":
      case "absent-in-file":
        return role !== undefined;
      case "bring-back":
        return (
          step.source !== "document" || typeof this.earlier(step.back).spec.roles[step.role] === "object"
        );
      default:
        return isManaged;
    }
  }

  earlier(back: number): { at: number; spec: Spec; rotated: readonly Name[] } {
    const at = this.history.length - 1 - (back % this.history.length);
    const version = this.history[at];
    if (version === undefined) throw new Error("the history begins with the first spec");
    return { at, ...structuredClone(version) };
  }

  /** These roles are to be dropped, but have a privilege. */
  get stuck(): readonly Name[] {
    return NAMES.filter((name) => this.#isToBeDropped(name) && this.has(name));
  }

  has(name: Name): boolean {
    return this.#server[name] !== undefined;
  }

  /** The password is the one that the next step gives, if it gives any. */
  get nextPassword(): string {
    return `password-${this.history.length}`;
  }

  /** The method changes the model as the step's command must change the server, and returns the outcomes that are right for it. */
  play(step: Step): readonly Outcome[] {
    const isRefused = this.#refuses(step);
    if (!isRefused) this.#change(step);
    this.#settle();
    return isRefused ? ["refused"] : this.#outcomesOf(step);
  }

  #refuses(step: Step): boolean {
    if (step.kind === "rotate") return this.#server[step.role]?.rotation?.overlapping != null;
    if (step.kind === "password") return this.#isRotated(step.role);
    if (step.kind === "forget" || step.kind === "forget-rotation")
      return this.#isRotated(step.role) && this.#server[step.role]?.login !== false;
    if (step.kind !== "bring-back") return false;
    const { spec, rotated } = this.earlier(step.back);
    const getsNewPassword = (name: Name) => {
      const then = step.source === "rollback" && rotated.includes(name) ? undefined : passwordIn(spec, name);
      return (
        typeof then === "string" && !this.#isRotated(name) && then !== this.#passwordBeforeDrop.get(name)
      );
    };
    if (step.source === "rollback") return this.stuck.some(getsNewPassword);
    if (step.source === "kept" && this.stuck.some(getsNewPassword)) return true;
    return (step.source === "document" ? [step.role] : NAMES).some((name) => {
      const [then, now] = [passwordIn(spec, name), this.#wishOf(name)?.password];
      if (then === undefined || (step.source !== "kept" && rotated.includes(name))) return false;
      // A file must not give a rotated role another password than it had before its rotation.
      if (step.source === "kept" || (step.source === "exported" && then === null))
        return this.#isRotated(name) && then !== (now ?? null);
      // A placeholder must describe the password that is stored.
      if (then === null) return now !== null || this.#isRotated(name);
      return typeof now !== "string" && !this.#isRotated(name);
    });
  }

  #outcomesOf(step: Step): readonly Outcome[] {
    const { stuck } = this;
    if (step.kind === "drop") return stuck.includes(step.role) ? ["failed"] : ["done"];
    const isApply =
      step.kind === "absent-in-file" || (step.kind === "bring-back" && step.source !== "document");
    if (isApply && stuck.some((name) => this.spec.roles[name] === "absent")) return ["failed"];
    if (isApply) return stuck.length > 0 ? ["done", "failed"] : ["done"];
    // A command may report a declaration that names something which is gone, as long as it carries out the rest.
    const isGone = (name: Name) => this.#isToBeDropped(name) || this.#server[name] === undefined;
    const wish = this.spec.roles[step.role];
    const namesWhatIsGone =
      step.kind === "grant"
        ? NAMES.some((name) => this.spec.grants[name] !== undefined && isGone(name))
        : typeof wish === "object" &&
          ((wish.isInTeam === true && isGone("team")) ||
            (wish.hasSetting && this.spec.scratch !== "present"));
    return namesWhatIsGone ? ["done", "failed"] : ["done"];
  }

  #change(step: Step): void {
    const { roles, grants } = this.spec;
    const [wish = {}, role] = [this.#wishOf(step.role), this.#server[step.role]];
    switch (step.kind) {
      case "set":
        roles[step.role] = { ...wish, ...step.wish };
        if (step.wish.hasSetting) this.spec.scratch = "present";
        return;
      case "password":
        wish.password = step.isRemoved ? null : this.#issue(step.role, "");
        return;
      case "rotate":
      case "rotate-again":
      case "end-overlap":
        if (role !== undefined) this.#rotate(step, role, wish);
        return;
      case "forget-rotation":
        if (role !== undefined) this.#release(role, wish);
        return;
      case "grant":
        // The revocation on all tables also covers the one that was granted by its name.
        if (step.on === "all" && !step.isGiven) grants[step.role] = { all: false };
        else grants[step.role] = { ...grants[step.role], [step.on]: step.isGiven };
        return;
      case "drop":
        this.#dropped.add(step.role);
        delete roles[step.role];
        return;
      case "drop-database":
        this.spec.scratch = "absent";
        return;
      case "forget":
        if (role?.rotation !== undefined) this.#release(role, wish);
        delete roles[step.role];
        return;
      case "absent-in-file":
        roles[step.role] = "absent";
        return;
      case "bring-back":
        this.#bringBack(step);
        return;
      case "write-back":
        return;
    }
  }

  #rotate(step: Step & { role: Person }, role: Role, wish: Wish): void {
    const { newest = "", overlapping = null } = role.rotation ?? {};
    // The first rotation declares the lock and the expiry that a role has on the server, so that they cover its logins.
    if (newest === "") {
      if (this.#looksNew(step.role)) delete role.login;
      if (role.login === false) wish.login = false;
      if (role.isExpired) wish.isExpired = true;
      role.passwordBefore = wish.password;
    }
    role.rotation =
      step.kind === "rotate"
        ? { newest: newest === "_a" ? "_b" : "_a", overlapping: newest }
        : { newest, overlapping };
    const { rotation } = role;
    if (step.kind !== "end-overlap")
      role.passwords[rotation.newest] = this.#issue(step.role, rotation.newest);
    // A role that could not log in needs no overlap.
    const wasShut = newest === "" && (role.login === false || role.isExpired === true);
    if (rotation.overlapping === null || ("hasOverlap" in step && step.hasOverlap && !wasShut)) return;
    delete role.passwords[rotation.overlapping];
    rotation.overlapping = null;
  }

  #release(role: Role, wish: Wish): void {
    this.#endRotation(role);
    stripRotation(wish);
  }

  #endRotation(role: Role): void {
    delete role.passwords._a;
    delete role.passwords._b;
    delete role.rotation;
  }

  #bringBack({ role, source, back }: Step & { kind: "bring-back" }): void {
    const { spec, rotated } = this.earlier(back);
    for (const name of NAMES) {
      const [wish, present] = [spec.roles[name], this.#wishOf(name)];
      if (wish === "absent") continue;
      if (wish !== undefined && source !== "kept" && rotated.includes(name)) delete wish.password;
      if (wish !== undefined && source === "rollback" && rotated.includes(name) && !this.#isRotated(name))
        stripRotation(wish);
      if (present === undefined || (wish === undefined && this.#isToBeDropped(name))) continue;
      if (this.#isRotated(name)) {
        // No earlier spec ends a rotation, or lifts a lock or an expiry that it does not mention.
        const { login, isExpired, password } = present;
        spec.roles[name] = wish === undefined ? present : { login, isExpired, ...wish, password };
      } else if (typeof wish?.password === "string" && (source === "exported" || source === "document"))
        wish.password = present.password;
    }
    if (source === "document") this.spec.roles[role] = spec.roles[role] ?? {};
    else this.spec = spec;
  }

  #issue(role: Person, login: Login): string {
    this.issued.push({ role, login, password: this.nextPassword });
    return this.nextPassword;
  }

  /** Nothing tells a role without a password, whose lock is no longer declared, from a group. So a rotation does not keep that lock. */
  #looksNew(name: Name): boolean {
    const [role, wish] = [this.#server[name], this.spec.roles[name]];
    if (role === undefined || typeof wish !== "object" || Object.keys(role.passwords).length > 0)
      return false;
    return role.login === false && wish.login === undefined;
  }

  /** A rotated role that PostgreSQL has refused to drop is locked, and keeps its rotation if it is declared again. */
  #wishOf(name: Name): Wish | undefined {
    const [wish, role] = [this.spec.roles[name], this.#server[name]];
    if (typeof wish === "object") return wish;
    if (role?.rotation === undefined) return undefined;
    return { login: false, isExpired: role.isExpired || undefined, password: role.passwordBefore };
  }

  #isRotated(name: Name): boolean {
    return this.#server[name]?.rotation !== undefined;
  }

  #isToBeDropped(name: Name): boolean {
    return this.spec.roles[name] === "absent" || this.#dropped.has(name);
  }

  /** The server becomes what the spec says, and keeps all that the spec does not mention. */
  #settle(): void {
    const server = this.#server;
    for (const name of NAMES.toReversed()) {
      const wish = this.spec.roles[name];
      if (wish !== undefined) this.#dropped.delete(name);
      if (!this.#isToBeDropped(name)) this.#passwordBeforeDrop.set(name, passwordIn(this.spec, name));
      if (typeof wish === "object") {
        const { password, isInTeam, ...attributes } = wish;
        const said = Object.entries(attributes).filter(([, value]) => value !== undefined);
        const role: Role = Object.assign(server[name] ?? { passwords: {} }, Object.fromEntries(said));
        server[name] = role;
        if (password !== undefined && role.rotation === undefined)
          role.passwords = password === null ? {} : { "": password };
        if (isInTeam === false || (isInTeam && !this.#isToBeDropped("team"))) role.isInTeam = isInTeam;
      }
      const [role, { all, orders = all } = {}] = [server[name], this.spec.grants[name]];
      if (role === undefined) continue;
      if (all !== undefined) role.payroll = all;
      if (orders !== undefined) role.orders = orders;
      if (server.team === undefined) role.isInTeam = false;
      // A spec that no longer has the refused drop forgets the role, whose logins stay locked.
      if (wish === undefined && !this.#dropped.has(name) && role.rotation !== undefined) {
        this.#endRotation(role);
      }
      // PostgreSQL drops no role that has a privilege, so such a role is only locked.
      if (!this.#isToBeDropped(name)) continue;
      role.login = false;
      if (!role.orders && !role.payroll) delete server[name];
    }
    const rotated = NAMES.filter((name) => this.#isRotated(name));
    this.history.push({ spec: structuredClone(this.spec), rotated });
  }
}

/** These fields of a rotated role were meant for its logins, so they go when the rotation has ended. */
function stripRotation(wish: Wish): void {
  delete wish.password;
  delete wish.isExpired;
  if (wish.login === true) delete wish.login;
}

function passwordIn({ roles }: Spec, name: Name): string | null | undefined {
  const wish = roles[name];
  return typeof wish === "object" ? wish.password : undefined;
}
