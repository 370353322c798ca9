import { effect, signal } from "@preact/signals";
import { Icon } from "../parts/icon.tsx";

const THEME_STORAGE_KEY = "guacamole-theme";
const THEMES = ["auto", "light", "dark"] as const;

const theme = signal(THEMES.find((each) => each === localStorage.getItem(THEME_STORAGE_KEY)) ?? "auto");

effect(() => {
  document.documentElement.dataset["theme"] = theme.value;
});

/** A button that cycles through the themes: the system's, light and dark. */
export function ThemeButton() {
  const selectNextTheme = () => {
    theme.value = THEMES[THEMES.indexOf(theme.value) + 1] ?? "auto";
    localStorage.setItem(THEME_STORAGE_KEY, theme.value);
  };
  return (
    <button type="button" class="button bare" onClick={selectNextTheme}>
      <Icon name="theme" />
      Theme: {theme.value}
    </button>
  );
}
