/*
 * The source of finishCode in finish.go. It runs in a process of the container, in place of the return from a call that a freeze has cut
 * short. It repeats the call for what is left, and returns the sum. It writes only to the stack, beyond the red zone.
 *
 * On entry the arguments are those of the call, and
 *	rcx	is where the call returns to
 *	rax	has what is done in its lower half, and the goal in its upper half
 *	r11	is the plan: the call's number (2 bytes), shape, step, pointer, count, flags (a byte each; see type plan)
 */
	.text
start:
	lea	-128(%rsp), %rsp
	push	%rcx
	push	%rbp
	push	%r9
	push	%r8
	push	%r10
	push	%rdx
	push	%rsi
	push	%rdi
	mov	%rsp, %rbp
	push	%r11		/* -8(%rbp) */
	push	%rax		/* -16(%rbp) */
	jmp	again

resume:				/* the repeated call was cut short as well */
	add	%eax, -16(%rbp)
again:
	lea	-16(%rbp), %rsp
	mov	(%rsp), %eax
	mov	-12(%rbp), %r11d
	sub	%eax, %r11d	/* what is left */
	jbe	done
	push	$6		/* a copy of the arguments */
	pop	%rcx
1:	push	-8(%rbp, %rcx, 8)
	loop	1b
	mov	%rsp, %rdi
	mov	-6(%rbp), %cl
	jrcxz	flat

	mov	8(%rbp), %rsi	/* find the first iovec with anything left */
	dec	%ecx
	jz	2f
	mov	16(%rsi), %rsi	/* msg_iov */
2:	add	$16, %rsi
	sub	-8(%rsi), %rax
	jae	2b
	mov	-16(%rsi), %rdx
	add	-8(%rsi), %rdx
	add	%rax, %rdx
	neg	%rax
	cmp	%r11, %rax
	cmovb	%eax, %r11d
	push	%r11		/* an iovec for that */
	push	%rdx
	mov	%rsp, %rsi
	jrcxz	vector
	push	$0		/* a msghdr for it */
	push	$0
	push	$0
	push	$1
	push	%rsi
	push	$0
	push	$0
	mov	%rsp, %rsi
	mov	16(%rdi), %rdx
	jmp	3f
vector:
	push	$1
	pop	%rdx
3:	mov	(%rdi), %rdi
	jmp	call

flat:
	mov	-5(%rbp), %cl
	imul	%rcx, %rax
	mov	-4(%rbp), %cl
	add	%rax, (%rdi, %rcx, 8)
	mov	-3(%rbp), %cl
	mov	%r11, (%rdi, %rcx, 8)
	pop	%rdi
	pop	%rsi
	pop	%rdx
	pop	%r10
	pop	%r8
	pop	%r9
	or	-2(%rbp), %r9b

call:
	push	%r11
	movzwl	-8(%rbp), %eax
	syscall
returned:
	pop	%rcx
	cmp	$-512, %eax	/* recvmmsg leaves ERESTARTSYS as the socket's error */
	je	1f
	test	%eax, %eax
	jle	done
	add	%eax, -16(%rbp)
	cmp	%ecx, %eax	/* if it is less, the program has to know why */
1:	je	again

done:
	mov	-16(%rbp), %eax
	mov	%rbp, %rsp
	pop	%rdi
	pop	%rsi
	pop	%rdx
	pop	%r10
	pop	%r8
	pop	%r9
	pop	%rbp
	pop	%rcx
	lea	128(%rsp), %rsp
	jmp	*%rcx
