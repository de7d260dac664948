// An OpenID provider on loopback: npm's oidc-provider, with routes under /test/ that steer it.
// tests/interop/provider.rs describes its users and clients. The arguments are redirect URLs.
// All pages are replaced, because the stock ones load fonts from the internet.
"use strict";

const { generateKeyPairSync, randomUUID } = require("node:crypto");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { json, text } = require("node:stream/consumers");

const RESOURCE = "urn:sordini:kafka";
const HOUR = 3600;

/** POST /test/set overwrites these. */
const settings = {
  lifetime: HOUR,
  groups: { admin: ["admins"], alice: ["ops"], bob: ["interns", "ops"], app: ["apps"] },
  claims: {},
  disabled: [],
  opaque: false,
  refresh: true,
  down: false,
};
/** The successful responses of the token endpoint. */
const issued = [];

function page(title, body = "") {
  const head = `<!doctype html><link rel="icon" href="data:,"><title>${title}</title>`;
  return `${head}<h1>${title}</h1>${body}`;
}

/** A page with one of the library's forms. */
function formPage(title, id) {
  return (ctx, form) => {
    ctx.body = page(title, `${form}<button form="${id}">Continue</button>`);
  };
}

function clients(redirects) {
  const client = (id, grants, more) => ({
    client_id: id,
    grant_types: grants,
    response_types: [],
    redirect_uris: [],
    ...(more ?? { client_secret: `${id}-secret` }),
  });
  const isPublic = { token_endpoint_auth_method: "none" };
  const code = ["authorization_code", "refresh_token"];
  const browser = { response_types: ["code"], redirect_uris: redirects };
  return [
    ...["admin", "alice", "app", "bob", "node"].map((id) => client(id, ["client_credentials"])),
    client("cli", ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"], isPublic),
    client("console", code, { ...browser, client_secret: "console-secret" }),
    client("console-public", code, { ...browser, ...isPublic }),
  ];
}

function configuration(redirects) {
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const lasting = ["DeviceCode", "Grant", "IdToken", "Interaction", "RefreshToken", "Session"];
  return {
    clients: clients(redirects),
    jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), alg: "RS256", use: "sig" }] },
    cookies: { keys: [randomUUID()], long: { httpOnly: true, sameSite: "lax" } },
    ttl: {
      ...Object.fromEntries(lasting.map((name) => [name, HOUR])),
      AccessToken: () => settings.lifetime,
      ClientCredentials: () => settings.lifetime,
    },
    findAccount: (_, sub) =>
      settings.disabled.includes(sub) ? undefined : { accountId: sub, claims: () => ({ sub }) },
    issueRefreshToken: () => settings.refresh,
    rotateRefreshToken: true,
    formats: {
      customizers: {
        jwt: (_, __, { payload }) =>
          Object.assign(payload, { groups: settings.groups[payload.sub] }, settings.claims),
      },
    },
    renderError: (ctx, error) => (ctx.body = error),
    features: {
      devInteractions: { enabled: false },
      rpInitiatedLogout: { enabled: false },
      clientCredentials: { enabled: true },
      revocation: { enabled: true },
      deviceFlow: {
        enabled: true,
        userCodeInputSource: formPage("Enter the code", "op.deviceInputForm"),
        userCodeConfirmSource: formPage("Confirm the device", "op.deviceConfirmForm"),
        successSource: (ctx) => (ctx.body = page("Approved")),
      },
      resourceIndicators: {
        defaultResource: () => RESOURCE,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({
          scope: "kafka",
          audience: "kafka",
          accessTokenFormat: settings.opaque ? "opaque" : "jwt",
        }),
      },
    },
  };
}

/** The login page. Any name is accepted, and an empty one refuses consent. */
async function interact(provider, request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === "GET") {
    const fields = '<label>Account <input name="account"></label><button>Continue</button>';
    response.setHeader("Content-Type", "text/html");
    response.end(page("Test provider", `<form method="post" action="${request.url}">${fields}`));
    return;
  }
  const accountId = new URLSearchParams(await text(request)).get("account");
  let result = { error: "access_denied", error_description: "the user refused" };
  if (accountId) {
    const grant = new provider.Grant({ accountId, clientId: params.client_id });
    grant.addOIDCScope("openid offline_access");
    grant.addResourceScope(RESOURCE, "kafka");
    result = { login: { accountId }, consent: { grantId: await grant.save() } };
  }
  await provider.interactionFinished(request, response, result);
}

/** Submits the provider's forms as `user`. Returns the first URL elsewhere, or the last title. */
async function visit(issuer, { url, user }) {
  const cookies = new Map();
  let body;
  while (new URL(url).origin === issuer) {
    const headers = { Cookie: [...cookies.values()].join("; "), Accept: "text/html" };
    const method = body ? "POST" : "GET";
    const response = await fetch(url, { method, headers, body, redirect: "manual" });
    for (const cookie of response.headers.getSetCookie()) {
      cookies.set(cookie.split("=")[0], cookie.split(";")[0]);
    }
    const [html, location] = [await response.text(), response.headers.get("Location")];
    const next = location ?? /<form[^>]* action="([^"]*)"/.exec(html)?.[1];
    if (!next || html.includes("op.deviceInputForm")) {
      return /<title>(.*?)</.exec(html)?.[1] ?? html;
    }
    const hidden = [...html.matchAll(/name="(\w+)" value="([^"]*)"/g)].map((one) => one.slice(1));
    body = location ? undefined : new URLSearchParams([...hidden, ["account", user]]);
    url = new URL(next, url).href;
  }
  return url;
}

async function main() {
  // Unlike import(), require.resolve() honours NODE_PATH.
  const { default: Provider } = await import(require.resolve("oidc-provider"));
  const server = createServer().listen(0, "127.0.0.1");
  // On a slow machine, closing an idle connection would race with its reuse.
  server.keepAliveTimeout = 0;
  await once(server, "listening");
  const issuer = `http://127.0.0.1:${server.address().port}`;
  const provider = new Provider(issuer, configuration(process.argv.slice(2)));
  provider.on("grant.success", (ctx) => issued.push(ctx.body));
  provider.on("server_error", (_, error) => console.error(error));
  const serve = provider.callback();
  const controls = {
    "/test/set": (changes) => Object.assign(settings, changes),
    "/test/issued": () => issued,
    "/test/visit": (order) => visit(issuer, order),
  };
  server.on("request", async (request, response) => {
    try {
      if (request.url in controls) {
        response.end(JSON.stringify(await controls[request.url](await json(request))));
      } else if (settings.down) {
        response.writeHead(503).end();
      } else if (request.url.startsWith("/interaction/")) {
        await interact(provider, request, response);
      } else {
        await serve(request, response);
      }
    } catch (error) {
      response.writeHead(500).end(error.stack);
    }
  });
  // The test closes stdout after this line.
  console.info = console.error;
  console.log(`listening on ${issuer}`);
}

main();
