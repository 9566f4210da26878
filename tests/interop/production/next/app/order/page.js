// Next.js checks the origin only for Server Actions.
async function order() {
  "use server";
}

export default function Page() {
  return <form action={order} />;
}
