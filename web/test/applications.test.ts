import assert from "node:assert/strict";
import { cli, destroy, inside, scratch, show, visit } from "./lab";
import {
  browser,
  card,
  faults,
  field,
  fill,
  finish,
  follow,
  look,
  markup,
  menu,
  notices,
  order,
  origin,
  press,
  row,
  sees,
  staysText,
  step,
  submit,
} from "./session";

await step("an OCI image is uploaded, and runs as an application", async () => {
  await menu("Templates");
  for (const name of ["greeter-1", "greeter-2"]) {
    await press("Upload");
    await field("File").setInputFiles(scratch(`${name}.tar`));
    await fill({ Name: name, "It is an OCI image": true });
    await submit("Upload");
    await sees("sh -c echo", row(name));
  }
  await menu("Containers");
  await press("New container");
  await fill({
    Name: "greeter",
    Template: "greeter-1",
    CPUs: "0.2",
    Memory: "128M",
    Disk: "256M",
    Network: "default",
    "Application:": true,
  });
  await fill({ Variables: `WORD=${markup}\nTOKEN=hush`, "Data directory": "/data", "Data size": "32M" });
  await submit("Create");
  await sees("greeter was created", notices);
  await follow("Console log");
  await staysText(card("Console log"));
});

await step("its variables are edited, and a viewer gets only their names", async () => {
  await follow("Settings");
  await order("Edit", card("Application"), { Variables: "WORD=again\nTOKEN=hush", "Stop signal": "SIGINT" }, "Save");
  assert.deepEqual((await show("greeter")).spec.env, ["WORD=again", "TOKEN=hush"]);
  await look("application");
  const viewer = await visit(browser, await cli("ui", "--role", "viewer"), faults);
  await viewer.getByRole("heading", { name: "Cluster" }).waitFor();
  const answer = viewer.waitForResponse(/\/v1\/containers\/greeter$/);
  await viewer.goto(`${origin}/#/containers/greeter/settings`);
  assert.deepEqual((await (await answer).json()).spec.env, ["WORD", "TOKEN"]);
  await viewer.getByText("WORD, TOKEN").waitFor();
  await viewer.close();
});

await step("it is rebuilt, and that is undone", async () => {
  const lastStart = async (want: string) => {
    await cli("start", "greeter"); // waits for the one that is under way
    assert.equal(await inside("greeter", "echo $(wc -l </data/starts) $(tail -1 /data/starts)"), want);
  };
  await order("Rebuild", card("Root"), { Template: "greeter-2" });
  await sees("greeter was rebuilt from greeter-2", notices);
  await lastStart("2 2 again");
  await order("Undo", card("Root"));
  await sees("greeter has its former root again", notices);
  await lastStart("3 1 again");
});

await destroy("greeter");
for (const name of ["greeter-1", "greeter-2"]) await cli("template", "remove", name);
await finish();
