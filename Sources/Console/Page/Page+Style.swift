extension Page {
    /// Light and dark, wide and narrow.
    static let style: StaticString = #"""
        :root {
          color-scheme: light dark;
          --back: #f6f7f9; --sheet: #fff; --line: #e0e4ea; --text: #1d2430; --note: #5f6b7c;
          --accent: #235ec2; --chosen: #edf3fd; --good: #1c7446; --warn: #935c00; --bad: #b9302a;
          --code: 13px/21px ui-monospace, Menlo, Consolas, monospace;
          --margin: max(14px, 50vw - 600px);
        }
        @media (prefers-color-scheme: dark) {
          :root {
            --back: #12151a; --sheet: #1a1e25; --line: #2d333d; --text: #dfe4ec; --note: #96a1b1;
            --accent: #85b1f7; --chosen: #212b3b; --good: #6cc795; --warn: #e2b25e; --bad: #f28d86;
          }
        }
        * { box-sizing: border-box; }
        body {
          margin: 0; background: var(--back); color: var(--text);
          font: 14px/1.5 Inter, system-ui, sans-serif; overflow-wrap: anywhere;
        }
        header {
          display: flex; flex-wrap: wrap; align-items: center; gap: 0 12px; min-height: 48px;
          padding: 0 var(--margin); background: var(--sheet); border-bottom: 1px solid var(--line);
        }
        header > b { font-size: 16px; margin-right: 16px; }
        header button { padding: 2px 10px; margin: 6px 0; }
        main { padding: 10px var(--margin) 48px; }
        nav { display: flex; flex: 1; gap: 22px; white-space: nowrap; }
        nav a { padding: 13px 0; color: var(--note); text-transform: capitalize; }
        nav a[aria-current] { color: var(--text); box-shadow: inset 0 -2px var(--accent); }
        main nav { margin: -12px 0 14px; border-bottom: 1px solid var(--line); }
        h1, h2, b { font-weight: 600; }
        h1 { flex: auto; margin: 0; font-size: 21px; }
        h2 { margin: 24px 0 8px; font-size: 15px; }
        h2 span { font-weight: 400; }
        a { color: var(--accent); text-decoration: none; }
        td a:hover { text-decoration: underline; }
        :focus-visible { outline: 2px solid var(--accent); outline-offset: 1px; }

        input, select, button, kbd, pre, dialog, .sheet, .empty {
          border: 1px solid var(--line); border-radius: 6px; background: var(--sheet); color: inherit;
        }
        input, select, button { padding: 6px 12px; font: inherit; accent-color: var(--accent); }
        [type=search] { flex: 1; min-width: 0; }
        button { cursor: pointer; white-space: nowrap; }
        button:hover { border-color: var(--note); }
        .primary, .danger { background: var(--accent); border-color: transparent; color: var(--sheet); }
        .danger { background: var(--bad); }
        td button, kbd { padding: 1px 8px; }
        pre { margin: 0; padding: 10px 14px; white-space: pre-wrap; }
        pre, kbd, td.code { font: var(--code); }
        .bar { display: flex; flex-wrap: wrap; align-items: center; gap: 10px; margin: 14px 0; }
        dl { display: flex; flex-wrap: wrap; gap: 10px 40px; margin: 20px 0; }
        dt, th { color: var(--note); font-size: 12px; font-weight: 500; white-space: nowrap; }
        dd { margin: 0; font-size: 15px; }

        .sheet { overflow-x: auto; }
        table { width: 100%; border-collapse: collapse; }
        th, td { padding: 8px 14px; text-align: left; vertical-align: baseline; }
        td { border-top: 1px solid var(--line); }
        tbody tr:hover, main tr:focus { background: var(--chosen); }
        tr:focus { outline: none; }
        main tr:focus > :first-child { box-shadow: inset 3px 0 var(--accent); }
        .number { width: 13%; text-align: right; }
        .number, .tight { white-space: nowrap; font-variant-numeric: tabular-nums; }
        .tight { width: 1%; }
        .third { width: 30%; }
        ::placeholder { color: var(--note); }
        .key, .rest { max-width: 0; overflow: hidden; text-overflow: ellipsis; white-space: nowrap; }
        .key { width: 20%; min-width: 110px; }
        .rest { width: 60%; }
        .empty { margin: 0; padding: 20px; text-align: center; }

        .note, .empty { color: var(--note); }
        .accent { color: var(--accent); }
        .good { color: var(--good); }
        .warn { color: var(--warn); }
        .bad, #problem { color: var(--bad); }
        .badge, #problem { background: color-mix(in srgb, currentColor 11%, transparent); }
        .badge { padding: 2px 8px; border-radius: 10px; font-size: 12px; white-space: nowrap; }
        #problem { margin: 0; padding: 10px var(--margin); }
        p:empty, .fields div:empty { display: none; }

        dialog { width: 560px; padding: 0 22px 22px; }
        dialog::backdrop { background: #0007; }
        pre span { display: inline-block; }
        dialog pre { background: var(--back); }
        .fields { display: grid; grid-template-columns: 100%; gap: 14px; }
        .fields > * { margin: 0; }
        .fields :is(input, select) { width: 100%; margin-top: 4px; }
        .login { max-width: 320px; margin: 14vh auto; }

        @media (max-width: 620px) {
          .wide { display: none; }
          th, td { padding: 9px 8px; }
          nav { gap: 14px; }
          header > b { margin: 0; }
          input, select { font-size: 16px; }
        }
        """#
}
