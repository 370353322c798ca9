import { effect, signal } from "@preact/signals";
import { Icon } from "../parts/icon.tsx";

const STORED = "guacamole-theme";
const THEMES = ["auto", "light", "dark"] as const;

const theme = signal(THEMES.find((each) => each === localStorage.getItem(STORED)) ?? "auto");

effect(() => {
  document.documentElement.dataset["theme"] = theme.value;
});

/** A button that cycles through the themes: the system's, light and dark. */
export function ThemeButton() {
  const next = () => {
    theme.value = THEMES[THEMES.indexOf(theme.value) + 1] ?? "auto";
    localStorage.setItem(STORED, theme.value);
  };
  return (
    <button type="button" class="button bare" onClick={next}>
      <Icon name="theme" />
      Theme: {theme.value}
    </button>
  );
}
